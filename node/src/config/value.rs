//! Parsers for the value types of settings.

use placement::{Node, NodeId};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

/// The TOML type of a value: string, integer, boolean or array of strings.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Shape {
    Text,
    Whole,
    Truth,
    List,
    /// Floats, dates and arrays of non-strings, which no setting accepts.
    Other,
}

impl Shape {
    /// The type's name in error messages.
    pub(super) fn words(self) -> &'static str {
        match self {
            Shape::Text => "a text in quotes",
            Shape::Whole => "a whole number without quotes",
            Shape::Truth => "true or false without quotes",
            Shape::List => "a list of texts",
            Shape::Other => "something else",
        }
    }
}

/// A type that a setting can have.
pub(crate) trait Value: Sized {
    /// The type's name in the configuration reference.
    const KIND: &'static str;
    /// The TOML type that a file must use.
    const SHAPE: Shape = Shape::Text;
    /// Parses `text`. The error message omits the key, which the caller adds.
    fn parse(text: &str) -> Result<Self, String>;
}

impl Value for u64 {
    const KIND: &'static str = "whole number";
    const SHAPE: Shape = Shape::Whole;
    fn parse(text: &str) -> Result<u64, String> {
        text.replace('_', "")
            .parse()
            .map_err(|_| format!("`{text}` is not a whole number"))
    }
}

impl Value for u32 {
    const KIND: &'static str = "whole number";
    const SHAPE: Shape = Shape::Whole;
    fn parse(text: &str) -> Result<u32, String> {
        text.replace('_', "")
            .parse()
            .map_err(|_| format!("`{text}` is not a whole number below 2^32"))
    }
}

impl Value for u16 {
    const KIND: &'static str = "port";
    const SHAPE: Shape = Shape::Whole;
    fn parse(text: &str) -> Result<u16, String> {
        text.parse().map_err(|_| format!("`{text}` is not a port"))
    }
}

impl Value for bool {
    const KIND: &'static str = "true or false";
    const SHAPE: Shape = Shape::Truth;
    fn parse(text: &str) -> Result<bool, String> {
        text.parse().map_err(|_| format!("`{text}` is neither true nor false"))
    }
}

impl Value for String {
    const KIND: &'static str = "text";
    fn parse(text: &str) -> Result<String, String> {
        Ok(text.to_string())
    }
}

impl Value for PathBuf {
    const KIND: &'static str = "path";
    fn parse(text: &str) -> Result<PathBuf, String> {
        if text.is_empty() {
            Err("a path must not be empty".into())
        } else {
            Ok(PathBuf::from(text))
        }
    }
}

impl Value for SocketAddr {
    const KIND: &'static str = "address:port";
    fn parse(text: &str) -> Result<SocketAddr, String> {
        text.parse()
            .map_err(|_| format!("`{text}` is not an address with a port, such as 127.0.0.1:8080"))
    }
}

impl Value for IpAddr {
    const KIND: &'static str = "address";
    fn parse(text: &str) -> Result<IpAddr, String> {
        text.parse().map_err(|_| format!("`{text}` is not an IP address"))
    }
}

impl Value for Option<IpAddr> {
    const KIND: &'static str = "address or empty";
    fn parse(text: &str) -> Result<Option<IpAddr>, String> {
        (!text.is_empty()).then(|| IpAddr::parse(text)).transpose()
    }
}

impl Value for router::Proxies {
    const KIND: &'static str = "addresses and networks";
    fn parse(text: &str) -> Result<router::Proxies, String> {
        text.parse().map_err(|bad: router::InvalidNetwork| bad.to_string())
    }
}

/// STUN and TURN server URIs for browsers (RFC 7064, RFC 7065).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct IceServers(pub(crate) Vec<String>);

impl IceServers {
    /// Whether the list has a TURN server, which needs credentials.
    pub(crate) fn has_relays(&self) -> bool {
        self.0.iter().any(|url| url.starts_with("turn"))
    }
}

impl Value for IceServers {
    const KIND: &'static str = "list of stun:, turn: or turns: URLs";
    const SHAPE: Shape = Shape::List;
    fn parse(text: &str) -> Result<IceServers, String> {
        // Restrict the characters, because the URIs go between angle brackets in a `Link` header.
        let plain = |c: char| c.is_ascii_alphanumeric() || "-._~:[]?=".contains(c);
        let good = |url: &str| {
            let place = url
                .split_once(':')
                .filter(|(scheme, _)| ["stun", "stuns", "turn", "turns"].contains(scheme));
            place.is_some_and(|(_, place)| !place.is_empty() && !place.starts_with('/') && place.chars().all(plain))
        };
        let urls: Vec<&str> = text
            .split(['\n', ';'])
            .map(str::trim)
            .filter(|u| !u.is_empty())
            .collect();
        match urls.iter().find(|url| !good(url)) {
            Some(url) => Err(format!("`{url}` is not like turn:turn.example.com:3478?transport=udp")),
            None => Ok(IceServers(urls.into_iter().map(String::from).collect())),
        }
    }
}

/// The format of log lines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

impl Value for LogFormat {
    const KIND: &'static str = "text or json";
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
pub(crate) enum PaymentsProvider {
    /// No provider: the buyer pays the seller directly.
    Direct,
    /// Approves payments without moving money, for demos and tests.
    Fake,
}

impl Value for PaymentsProvider {
    const KIND: &'static str = "direct or fake";
    fn parse(text: &str) -> Result<PaymentsProvider, String> {
        match text {
            "direct" => Ok(PaymentsProvider::Direct),
            "fake" => Ok(PaymentsProvider::Fake),
            other => Err(format!("`{other}` is neither direct nor fake")),
        }
    }
}

/// The initial members that bootstrap a cluster, one per line.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Founders(pub(crate) Vec<Node>);

impl Value for Founders {
    const KIND: &'static str = "list of `id=1 zone=a region=x grpc=host:port http=url trunk=host:port`";
    const SHAPE: Shape = Shape::List;
    fn parse(text: &str) -> Result<Founders, String> {
        let lines = text.split(['\n', ';']).map(str::trim).filter(|l| !l.is_empty());
        let nodes = lines.map(founder).collect::<Result<Vec<_>, _>>()?;
        let mut ids: Vec<u64> = nodes.iter().map(|n| n.id.0).collect();
        ids.sort_unstable();
        ids.dedup();
        if ids.len() == nodes.len() {
            Ok(Founders(nodes))
        } else {
            Err("two founders have the same id".into())
        }
    }
}

/// Parses a node description in the syntax of a `cluster.founders` entry.
pub(crate) fn parse_member(line: &str) -> Result<Node, String> {
    founder(line)
}

fn founder(line: &str) -> Result<Node, String> {
    let mut node = Node {
        id: NodeId(0),
        zone: String::new(),
        region: String::new(),
        weight: 1,
        grpc: String::new(),
        http: String::new(),
        trunk: String::new(),
    };
    for word in line.split_whitespace() {
        let (key, value) = word
            .split_once('=')
            .ok_or_else(|| format!("`{word}` in `{line}` is not key=value"))?;
        match key {
            "id" => node.id = NodeId(u64::parse(value)?),
            "weight" => node.weight = u32::parse(value)?,
            "zone" => node.zone = value.into(),
            "region" => node.region = value.into(),
            "grpc" => node.grpc = value.into(),
            "http" => node.http = value.into(),
            "trunk" => node.trunk = value.into(),
            other => return Err(format!("a founder has no `{other}`")),
        }
    }
    let missing = [
        ("zone", &node.zone),
        ("region", &node.region),
        ("grpc", &node.grpc),
        ("http", &node.http),
    ];
    for (name, value) in missing {
        if value.is_empty() {
            return Err(format!("founder `{line}` has no {name}"));
        }
    }
    if node.id.0 == 0 {
        return Err(format!("founder `{line}` has no id (from 1)"));
    }
    Ok(node)
}
