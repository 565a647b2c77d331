//! What every call needs: the API, the store, the site's identity, and the addresses of its forms.

use crate::{
    api::{Api, Endpoint, Error, Request, Result, objects::Payment},
    settings::{Channels, Mode, Settings},
    signing::{self, Claims},
};
use commerce_types::provider_events::{FormOrigins, FormPage};
use reqwest::Url;
use serde_json::{Value, json};

pub(crate) const PROVIDER_NAME: &str = "portone";
/// The browser SDK loads its drivers from these hosts, and calls them.
const SDK_SOURCES: [&str; 2] = ["https://*.portone.io", "https://*.iamport.co"];

pub(crate) struct Client {
    pub(crate) api: Api,
    pub(crate) store_id: String,
    pub(crate) mode: Mode,
    pub(crate) channels: Channels,
    pub(crate) site: String,
    public_url: String,
    form_origin: Option<String>,
    sdk_url: Url,
}

fn web_url(text: &str, name: &str) -> std::result::Result<Url, String> {
    let url = Url::parse(text)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"));
    url.ok_or_else(|| format!("the address of PortOne's {name} must be an http or https URL"))
}

pub(crate) fn form_path(form: &str) -> String {
    format!("/payments/{PROVIDER_NAME}/forms/{form}")
}

/// The `customData` that carries a token. The browser SDK takes an object, and the API returns it as text.
pub(crate) fn custom_data(token: &str) -> Value {
    json!({ "rushroom": token })
}

pub(crate) fn token_in(custom_data: Option<&str>) -> Option<String> {
    let data: Value = serde_json::from_str(custom_data?).ok()?;
    data["rushroom"].as_str().map(String::from)
}

impl Client {
    pub(crate) fn new(settings: Settings) -> std::result::Result<Client, String> {
        settings.secrets.validate()?;
        if settings.store_id.is_empty() {
            return Err("PortOne's store id is not set".into());
        }
        if settings.channels.page_methods().is_empty() {
            return Err("PortOne's payment page needs a channel key for cards or for a wallet".into());
        }
        Ok(Client {
            api: Api::new(web_url(&settings.url, "API")?, settings.secrets)?,
            sdk_url: web_url(&settings.browser_sdk_url, "browser SDK")?,
            store_id: settings.store_id,
            mode: settings.mode,
            channels: settings.channels,
            site: settings.site,
            public_url: settings.public_url,
            form_origin: settings.form_origin,
        })
    }

    pub(crate) fn is_test(&self) -> bool {
        self.mode == Mode::Test
    }

    /// A request without a body, about one object of the store.
    pub(crate) fn request_on(&self, endpoint: Endpoint, id: &str) -> Request<'_> {
        self.api.request(endpoint, &[id]).query("storeId", &self.store_id)
    }

    /// `None` until a transaction has been started under the id.
    pub(crate) async fn payment(&self, id: &str) -> Result<Option<Payment>> {
        match self.request_on(Endpoint::GetPayment, id).send::<Payment>().await {
            Err(error) if error.kind() == "PAYMENT_NOT_FOUND" => Ok(None),
            result => result.map(Some),
        }
    }

    /// Whether the payment's money goes to the operator. A buyer can choose a test channel of a live store.
    pub(crate) fn receives(&self, payment: &Payment) -> bool {
        payment.store_id == self.store_id && payment.channel.as_ref().is_some_and(|used| used.has_mode(self.mode))
    }

    pub(crate) fn sign<T: Claims>(&self, claims: &T) -> Result<String> {
        signing::sign(&self.api.secrets.load(), claims).ok_or_else(|| Error::Invalid("no signing secret is set".into()))
    }

    pub(crate) fn has_signed<T: Claims>(&self, token: &str) -> bool {
        signing::is_authentic::<T>(&self.api.secrets.load(), token)
    }

    pub(crate) fn site_url(&self, path: &str) -> String {
        format!("{}{path}", self.public_url.trim_end_matches('/'))
    }

    /// The page that runs the browser SDK, to which a phone returns from the gateway.
    pub(crate) fn form_url(&self, form: &str) -> String {
        let origin = self.form_origin.as_ref().unwrap_or(&self.public_url);
        format!("{}{}", origin.trim_end_matches('/'), form_path(form))
    }

    pub(crate) fn form_page(&self, parameters: Value, return_path: &str) -> FormPage {
        FormPage {
            script_url: self.sdk_url.to_string(),
            parameters,
            return_path: return_path.into(),
        }
    }

    pub(crate) fn form_origins(&self) -> FormOrigins {
        let mut sources = vec![self.sdk_url.origin().ascii_serialization()];
        let mut frames = sources.clone();
        if self.sdk_url.scheme() == "https" {
            sources.extend(SDK_SOURCES.map(String::from));
            // The payment window navigates to gateways and card issuers, of which there is no list.
            frames.push("https:".into());
        }
        FormOrigins {
            scripts: sources.clone(),
            connections: sources,
            frames,
            page: self.form_origin.clone(),
        }
    }
}
