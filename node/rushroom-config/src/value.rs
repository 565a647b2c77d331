//! Parsers for the value types of settings.

use api::BidderLevel;
use auction::{Currency, Money, money::MONEY_MAX};
use placement::{Node, NodeId, roster::Roles};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

/// The TOML type of a value: string, integer, boolean or array of strings.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TomlType {
    String,
    Integer,
    Boolean,
    StringArray,
    /// Floats, dates and arrays of non-strings, which no setting accepts.
    Other,
}

impl TomlType {
    /// The type's name in error messages.
    pub fn name(self) -> &'static str {
        match self {
            TomlType::String => "a string",
            TomlType::Integer => "an integer",
            TomlType::Boolean => "a boolean",
            TomlType::StringArray => "an array of strings",
            TomlType::Other => "an unsupported type",
        }
    }
}

/// A type that a setting can have.
pub trait Value: Sized + PartialEq {
    /// The type's name in the configuration reference.
    const TYPE_NAME: &'static str;
    /// The TOML type that a file must use.
    const TOML_TYPE: TomlType = TomlType::String;
    /// Parses `text`. The error message omits the key, which the caller adds.
    fn parse(text: &str) -> Result<Self, String>;
}

impl Value for u64 {
    const TYPE_NAME: &'static str = "integer";
    const TOML_TYPE: TomlType = TomlType::Integer;
    fn parse(text: &str) -> Result<u64, String> {
        text.replace('_', "")
            .parse()
            .map_err(|_| format!("`{text}` is not a non-negative integer"))
    }
}

impl Value for u32 {
    const TYPE_NAME: &'static str = "integer";
    const TOML_TYPE: TomlType = TomlType::Integer;
    fn parse(text: &str) -> Result<u32, String> {
        text.replace('_', "")
            .parse()
            .map_err(|_| format!("`{text}` is not a non-negative integer below 2^32"))
    }
}

impl Value for u16 {
    const TYPE_NAME: &'static str = "port";
    const TOML_TYPE: TomlType = TomlType::Integer;
    fn parse(text: &str) -> Result<u16, String> {
        text.parse().map_err(|_| format!("`{text}` is not a port number"))
    }
}

impl Value for bool {
    const TYPE_NAME: &'static str = "boolean";
    const TOML_TYPE: TomlType = TomlType::Boolean;
    fn parse(text: &str) -> Result<bool, String> {
        text.parse().map_err(|_| format!("`{text}` is neither true nor false"))
    }
}

impl Value for String {
    const TYPE_NAME: &'static str = "string";
    fn parse(text: &str) -> Result<String, String> {
        Ok(text.to_string())
    }
}

impl Value for PathBuf {
    const TYPE_NAME: &'static str = "path";
    fn parse(text: &str) -> Result<PathBuf, String> {
        if text.is_empty() {
            Err("the path must not be empty".into())
        } else {
            Ok(PathBuf::from(text))
        }
    }
}

impl Value for SocketAddr {
    const TYPE_NAME: &'static str = "address:port";
    fn parse(text: &str) -> Result<SocketAddr, String> {
        text.parse()
            .map_err(|_| format!("`{text}` is not an address with a port, such as 127.0.0.1:8080"))
    }
}

impl Value for Option<SocketAddr> {
    const TYPE_NAME: &'static str = "address:port or empty";
    fn parse(text: &str) -> Result<Option<SocketAddr>, String> {
        (!text.is_empty()).then(|| SocketAddr::parse(text)).transpose()
    }
}

impl Value for IpAddr {
    const TYPE_NAME: &'static str = "IP address";
    fn parse(text: &str) -> Result<IpAddr, String> {
        text.parse().map_err(|_| format!("`{text}` is not an IP address"))
    }
}

impl Value for Option<IpAddr> {
    const TYPE_NAME: &'static str = "IP address or empty";
    fn parse(text: &str) -> Result<Option<IpAddr>, String> {
        (!text.is_empty()).then(|| IpAddr::parse(text)).transpose()
    }
}

impl Value for router_core::http::trusted_proxies::Proxies {
    const TYPE_NAME: &'static str = "addresses and CIDR ranges";
    fn parse(text: &str) -> Result<router_core::http::trusted_proxies::Proxies, String> {
        text.parse()
            .map_err(|error: router_core::http::trusted_proxies::InvalidNetwork| error.to_string())
    }
}

impl Value for Roles {
    const TYPE_NAME: &'static str = "list of shard, edge and sfu";
    const TOML_TYPE: TomlType = TomlType::StringArray;
    fn parse(text: &str) -> Result<Roles, String> {
        text.parse()
    }
}

/// STUN and TURN server URIs for browsers (RFC 7064, RFC 7065).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct IceServers(pub Vec<String>);

impl IceServers {
    /// Whether the list has a TURN server, which needs credentials.
    pub(crate) fn has_turn_server(&self) -> bool {
        self.0.iter().any(|url| url.starts_with("turn"))
    }
}

impl Value for IceServers {
    const TYPE_NAME: &'static str = "list of stun:, turn: or turns: URLs";
    const TOML_TYPE: TomlType = TomlType::StringArray;
    fn parse(text: &str) -> Result<IceServers, String> {
        // Restrict the characters, because the URIs go between angle brackets in a `Link` header.
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-._~:[]?=".contains(c);
        let is_valid = |url: &str| {
            let parts = url
                .split_once(':')
                .filter(|(scheme, _)| ["stun", "stuns", "turn", "turns"].contains(scheme));
            parts.is_some_and(|(_, host)| !host.is_empty() && !host.starts_with('/') && host.chars().all(is_allowed))
        };
        let urls: Vec<&str> = text
            .split(['\n', ';'])
            .map(str::trim)
            .filter(|u| !u.is_empty())
            .collect();
        match urls.iter().find(|url| !is_valid(url)) {
            Some(url) => Err(format!(
                "`{url}` is not a STUN or TURN URL such as turn:turn.example.com:3478?transport=udp"
            )),
            None => Ok(IceServers(urls.into_iter().map(String::from).collect())),
        }
    }
}

/// The format of log lines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

impl Value for LogFormat {
    const TYPE_NAME: &'static str = "text or json";
    fn parse(text: &str) -> Result<LogFormat, String> {
        match text {
            "text" => Ok(LogFormat::Text),
            "json" => Ok(LogFormat::Json),
            other => Err(format!("`{other}` is neither text nor json")),
        }
    }
}

/// The provider that holds buyers' payments in escrow.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PaymentsProvider {
    /// No provider: the buyer pays the seller directly.
    Direct,
    /// Approves payments without moving money, for demos and tests.
    Fake,
    /// Charges cards and pays sellers through Stripe Connect.
    Stripe,
    /// Takes payments in won through PortOne.
    PortOne,
}

impl Value for PaymentsProvider {
    const TYPE_NAME: &'static str = "direct, stripe, portone or fake";
    fn parse(text: &str) -> Result<PaymentsProvider, String> {
        match text {
            "direct" => Ok(PaymentsProvider::Direct),
            "fake" => Ok(PaymentsProvider::Fake),
            "stripe" => Ok(PaymentsProvider::Stripe),
            "portone" => Ok(PaymentsProvider::PortOne),
            other => Err(format!("`{other}` is not direct, stripe, portone or fake")),
        }
    }
}

/// How sellers are paid.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PayoutMethod {
    /// By the payment provider, if it can.
    Provider,
    /// By files of transfers that staff send to a bank.
    BankFile,
}

impl Value for PayoutMethod {
    const TYPE_NAME: &'static str = "provider or bank_file";
    fn parse(text: &str) -> Result<PayoutMethod, String> {
        match text {
            "provider" => Ok(PayoutMethod::Provider),
            "bank_file" => Ok(PayoutMethod::BankFile),
            other => Err(format!("`{other}` is not provider or bank_file")),
        }
    }
}

impl Value for router_core::options::SmtpTls {
    const TYPE_NAME: &'static str = "starttls, tls or none";
    fn parse(text: &str) -> Result<Self, String> {
        match text {
            "starttls" => Ok(Self::StartTls),
            "tls" => Ok(Self::Implicit),
            "none" => Ok(Self::None),
            other => Err(format!("`{other}` is not {}", Self::TYPE_NAME)),
        }
    }
}

impl Value for BidderLevel {
    const TYPE_NAME: &'static str = "anyone, account, address or card";
    fn parse(text: &str) -> Result<BidderLevel, String> {
        serde_json::from_value(text.into()).map_err(|_| format!("`{text}` is not {}", Self::TYPE_NAME))
    }
}

/// One amount in minor units for each of several currencies.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CurrencyAmounts(pub Vec<(Currency, Money)>);

impl Value for CurrencyAmounts {
    const TYPE_NAME: &'static str = "CURRENCY=AMOUNT list";
    fn parse(text: &str) -> Result<CurrencyAmounts, String> {
        let mut amounts: Vec<(Currency, Money)> = Vec::new();
        for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
            let malformed = || format!("`{item}` is not a currency and an amount of 1 to 10^15, such as KRW=1000000");
            let (code, amount) = item.split_once('=').ok_or_else(malformed)?;
            let currency = Currency::parse(code.trim()).ok_or_else(malformed)?;
            let amount = u64::parse(amount.trim())
                .ok()
                .filter(|amount| (1..=MONEY_MAX).contains(amount));
            if amounts.iter().any(|(known, _)| *known == currency) {
                return Err(format!("{} is listed twice", currency.as_str()));
            }
            amounts.push((currency, amount.ok_or_else(malformed)?));
        }
        Ok(CurrencyAmounts(amounts))
    }
}

/// The initial members that bootstrap a cluster, one per line.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct InitialMembers(pub Vec<Node>);

impl Value for InitialMembers {
    const TYPE_NAME: &'static str = "list of `id=1 zone=a region=x grpc=host:port http=url trunk=host:port`";
    const TOML_TYPE: TomlType = TomlType::StringArray;
    fn parse(text: &str) -> Result<InitialMembers, String> {
        let lines = text.split(['\n', ';']).map(str::trim).filter(|l| !l.is_empty());
        let nodes = lines.map(parse_member).collect::<Result<Vec<_>, _>>()?;
        let mut ids: Vec<u64> = nodes.iter().map(|n| n.id.0).collect();
        ids.sort_unstable();
        ids.dedup();
        if ids.len() == nodes.len() {
            Ok(InitialMembers(nodes))
        } else {
            Err("two members have the same id".into())
        }
    }
}

/// Parses a node description in the syntax of a `cluster.initial_members` entry.
pub fn parse_member(line: &str) -> Result<Node, String> {
    let mut node = Node {
        id: NodeId(0),
        zone: String::new(),
        region: String::new(),
        weight: 1,
        grpc: String::new(),
        http: String::new(),
        trunk: String::new(),
    };
    let mut keys = Vec::new();
    for field in line.split_whitespace() {
        let (key, value) = field
            .split_once('=')
            .ok_or_else(|| format!("`{field}` in `{line}` is not key=value"))?;
        if keys.contains(&key) {
            return Err(format!("`{line}` has `{key}=` twice; separate members with `;`"));
        }
        keys.push(key);
        match key {
            "id" => node.id = NodeId(u64::parse(value)?),
            "weight" => node.weight = u32::parse(value)?,
            "zone" => node.zone = value.into(),
            "region" => node.region = value.into(),
            "grpc" => node.grpc = value.into(),
            "http" => node.http = value.into(),
            "trunk" => node.trunk = value.into(),
            other => return Err(format!("unknown field `{other}` in `{line}`")),
        }
    }
    let required = [
        ("zone", &node.zone),
        ("region", &node.region),
        ("grpc", &node.grpc),
        ("http", &node.http),
    ];
    for (name, value) in required {
        if value.is_empty() {
            return Err(format!("`{line}` is missing `{name}=`"));
        }
    }
    if node.id.0 == 0 {
        return Err(format!("`{line}` needs an `id=` of 1 or more"));
    }
    Ok(node)
}
