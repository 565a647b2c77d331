//! Detects nodes that reject each other's tokens, by comparing fingerprints of `cluster.secret` and `cluster.secrets_old`.
//!
//! A fingerprint is a truncated HMAC-SHA256 of a constant, keyed with the secret, so it does not reveal the secret. A node's
//! list starts with the secret that it signs with.

use placement::NodeId;
use ring::hmac;
use router_core::options::Secret;
use std::fmt;

pub(super) fn fingerprint(secret: &Secret) -> u64 {
    let key = hmac::Key::new(hmac::HMAC_SHA256, &secret.0);
    let tag = hmac::sign(&key, b"rushroom secret fingerprint 1");
    tag.as_ref().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

/// Whether each node accepts the other's tokens. That holds at every step of a rotation.
fn are_compatible(a: &[u64], b: &[u64]) -> bool {
    let accepts = |verifier: &[u64], signer: &[u64]| signer.first().is_some_and(|key| verifier.contains(key));
    accepts(a, b) && accepts(b, a)
}

/// The peers that are incompatible with this node.
pub(super) struct Mismatch {
    peers: Vec<NodeId>,
    /// One of them agrees with more nodes than this node does. This is never true for the largest group, or in a tie, so
    /// a mismatch cannot make a whole cluster unready.
    pub(super) is_minority: bool,
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let peers: Vec<String> = self.peers.iter().map(|node| format!("node {}", node.0)).collect();
        let fix = if self.is_minority {
            "copy theirs to this node"
        } else {
            "set the same secret on all nodes"
        };
        write!(
            f,
            "cluster.secret: differs from that of {}, so tokens are rejected; {fix}",
            peers.join(", ")
        )
    }
}

/// Peers without fingerprints are ignored.
pub(super) fn mismatch(own: &[u64], peers: &[(NodeId, &[u64])]) -> Option<Mismatch> {
    let group_size = |node: &[u64]| {
        let all = peers.iter().map(|(_, keys)| *keys).chain([own]);
        all.filter(|other| are_compatible(node, other)).count()
    };
    let incompatible = || {
        peers
            .iter()
            .filter(|(_, keys)| !keys.is_empty() && !are_compatible(own, keys))
    };
    let largest = incompatible().map(|(_, keys)| group_size(keys)).max()?;
    Some(Mismatch {
        peers: incompatible().map(|(node, _)| *node).collect(),
        is_minority: largest > group_size(own),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For each node: `.` no mismatch, `w` a warning, `X` not ready.
    fn outcomes(nodes: &[&[u64]]) -> String {
        let outcome = |me: usize| {
            let peers = (0..nodes.len())
                .filter(|i| *i != me)
                .map(|i| (NodeId(i as u64), nodes[i]));
            match mismatch(nodes[me], &peers.collect::<Vec<_>>()) {
                None => '.',
                Some(found) if found.is_minority => 'X',
                Some(_) => 'w',
            }
        };
        (0..nodes.len())
            .filter(|i| !nodes[*i].is_empty())
            .map(outcome)
            .collect()
    }

    #[test]
    fn only_the_minority_becomes_unready() {
        assert_eq!(outcomes(&[&[1], &[1], &[2]]), "wwX");
        assert_eq!(outcomes(&[&[1], &[1], &[1], &[2], &[2]]), "wwwXX");
        assert_eq!(outcomes(&[&[1], &[2]]), "ww");
        assert_eq!(outcomes(&[&[1], &[2], &[3]]), "www");
        assert_eq!(outcomes(&[&[], &[], &[2]]), ".");
    }

    #[test]
    fn a_rotation_is_no_mismatch_unless_it_skips_a_step() {
        assert_eq!(outcomes(&[&[1, 2], &[1], &[1]]), "...");
        assert_eq!(outcomes(&[&[2, 1], &[1, 2], &[1, 2]]), "...");
        assert_eq!(outcomes(&[&[2], &[2, 1], &[2, 1]]), "...");
        assert_eq!(outcomes(&[&[2, 1], &[1], &[1]]), "Xww");
    }
}
