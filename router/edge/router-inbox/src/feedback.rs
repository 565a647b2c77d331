//! Takes the bounces and complaints that a mail provider learns of after it has accepted an e-mail.

use crate::state::InboxState;
use auction::{Reason, Rights};
use axum::extract::State;
use commerce::{
    inbox::contact::{DeliveryProblem, is_address},
    mail::feedback,
};
use router_auth::AuthUser;
use router_core::http::{
    Json,
    problem::{Problem, Problems},
    text::invalid,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// Why e-mail has not reached an address. All but a soft bounce stop its e-mail until it is verified again.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum EmailProblem {
    SoftBounce,
    HardBounce,
    Complaint,
}

impl From<DeliveryProblem> for EmailProblem {
    fn from(problem: DeliveryProblem) -> EmailProblem {
        match problem {
            DeliveryProblem::SoftBounce => EmailProblem::SoftBounce,
            DeliveryProblem::HardBounce => EmailProblem::HardBounce,
            DeliveryProblem::Complaint => EmailProblem::Complaint,
        }
    }
}

/// A bounce or a complaint.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EmailFeedback {
    /// The recipient, in any case.
    #[schema(format = Email, example = "sam@example.com")]
    address: String,
    kind: EmailProblem,
}

/// The effect of a bounce or a complaint.
#[derive(Serialize, ToSchema)]
pub(crate) struct EmailFeedbackResult {
    /// The number of accounts that have this address and were recently mailed at it.
    accounts: u64,
}

/// Report a bounce or a complaint. For operators, and API tokens with the scope `email:report`. It is safe to repeat.
/// Recorded in the audit log.
#[utoipa::path(post, path = "/api/v1/admin/email/feedback", tag = "inbox", request_body = EmailFeedback,
    responses((status = 200, body = EmailFeedbackResult), Problems<401, 403, 422>))]
pub(crate) async fn report(
    State(state): State<Arc<InboxState>>,
    AuthUser(user): AuthUser,
    Json(request): Json<EmailFeedback>,
) -> Result<axum::Json<EmailFeedbackResult>, Problem> {
    state.limits.check_command(&user)?;
    if !user.rights.has(Rights::OPERATOR) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator role"));
    }
    if !is_address(&request.address) {
        return Err(invalid(
            "address",
            "must be one e-mail address, such as sam@example.com",
        ));
    }
    let (problem, name) = match request.kind {
        EmailProblem::SoftBounce => (DeliveryProblem::SoftBounce, "a soft bounce"),
        EmailProblem::HardBounce => (DeliveryProblem::HardBounce, "a hard bounce"),
        EmailProblem::Complaint => (DeliveryProblem::Complaint, "a spam complaint"),
    };
    let accounts = feedback::recipients(&state.commerce, &request.address).await?;
    for account in &accounts {
        let what = router_core::sentence!("Reported {} for user {}", name, account);
        let entry = state.audit.begin(&user, what, None).await?;
        let recorded = feedback::record_outcome(&state.commerce, account, &request.address, Some(problem)).await;
        entry.finish(recorded).await?;
    }
    Ok(axum::Json(EmailFeedbackResult {
        accounts: accounts.len() as u64,
    }))
}
