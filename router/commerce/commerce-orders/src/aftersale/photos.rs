//! The photos of an order's messages. They are records beside the thread, so they commit with their message, only the
//! order's parties and operators can read them, and they are erased with the thread.

pub use crate::related::thread::Photo;

use crate::access::{Access, Caller, OrderRef};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    registry::Registry,
};
use commerce_types::error::Result;
use order_model::Role;
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<Photo>().operation::<ReadPhoto>();
}

/// Returns the caller's role in an order, and the photo with this number if there is one.
#[erased::boxed]
pub async fn read(cx: &Context, target: &OrderRef, caller: &Caller, number: usize) -> Result<(Role, Option<Photo>)> {
    let access = Access::new(cx, target, caller).await?;
    let operation = ReadPhoto { access, number };
    operation.access.call(cx, &operation).await
}

#[derive(Serialize, Deserialize)]
struct ReadPhoto {
    access: Access,
    number: usize,
}

#[erased::boxed]
impl Operation for ReadPhoto {
    const NAME: &'static str = "thread.read_photo";
    const IS_READ_ONLY: bool = true;
    type Output = Option<(Role, Option<Photo>)>;

    fn partition(&self) -> &Id {
        &self.access.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Self::Output> {
        let Some(view) = self.access.view(tx).await? else {
            return Ok(None);
        };
        let photo = tx.get(&Photo::name(view.order.id, self.number)).await?;
        Ok(Some((view.actor.role, photo)))
    }
}
