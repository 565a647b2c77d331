//! Corrects the candidates and rejected sections in a peer connection's WHIP answer.
//!
//! The library lists its bound addresses, which are unreachable behind NAT. It also puts them in the first media section
//! even if that is rejected, while a client reads the first accepted one (RFC 9143, section 7.3.1).

use crate::signaling::candidates::Candidates;
use std::net::{IpAddr, SocketAddr};

/// The step between the priorities of two host candidates (RFC 8445, section 5.1.2.1).
const LOCAL_PREFERENCE_STEP: u32 = 256;

/// Whether this is the `m=` line of a section that is not rejected.
pub(crate) fn starts_accepted_section(line: &str) -> bool {
    line.starts_with("m=") && line.split(' ').nth(1) != Some("0")
}

/// Adds `a=inactive` to each rejected section that has no direction. The library omits it, and str0m then refuses the
/// whole answer.
pub(crate) fn with_directions(answer: &str) -> String {
    const DIRECTIONS: [&str; 4] = ["a=sendrecv", "a=sendonly", "a=recvonly", "a=inactive"];
    let lines: Vec<&str> = answer.lines().collect();
    let mut out = String::with_capacity(answer.len());
    for section in lines.chunk_by(|_, next| !next.starts_with("m=")) {
        let is_rejected = section[0].starts_with("m=") && !starts_accepted_section(section[0]);
        let lacks_direction = is_rejected && !section.iter().any(|line| DIRECTIONS.contains(line));
        for line in section.iter().copied().chain(lacks_direction.then_some("a=inactive")) {
            out += line;
            out += "\r\n";
        }
    }
    out
}

/// Moves the candidates to the first accepted section, and replaces each with the `announce` addresses of its family.
pub(crate) fn with_candidates(answer: &str, announce: &[IpAddr]) -> String {
    let is_candidate = |line: &&str| line.starts_with("a=candidate:") || *line == "a=end-of-candidates";
    let (candidates, lines): (Vec<&str>, Vec<&str>) = answer.lines().partition(is_candidate);
    let accepted = lines.iter().position(|line| starts_accepted_section(line));
    let end = accepted.and_then(|start| (start + 1..lines.len()).find(|at| lines[*at].starts_with("m=")));
    let (before, after) = lines.split_at(end.unwrap_or(lines.len()));
    let announced: Vec<String> = candidates.iter().flat_map(|line| announced(line, announce)).collect();
    [
        before,
        &announced.iter().map(String::as_str).collect::<Vec<_>>(),
        after,
        &[""],
    ]
    .concat()
    .join("\r\n")
}

/// Adds passive TCP candidates after the UDP ones, because ffmpeg reads only the first candidate.
pub(crate) fn with_tcp_candidates(answer: &str, addresses: &[SocketAddr]) -> String {
    let candidates = Candidates {
        udp: Vec::new(),
        tcp: addresses.to_vec(),
    };
    let added = candidates.lines();
    let mut lines: Vec<&str> = answer.split_inclusive('\n').collect();
    if let Some(last) = lines.iter().rposition(|line| line.starts_with("a=candidate:")) {
        lines.insert(last + 1, &added);
    }
    lines.concat()
}

/// One line for each address of the candidate's family, in falling priority, or the line itself if there is none.
fn announced(line: &str, announce: &[IpAddr]) -> Vec<String> {
    let words: Vec<&str> = line.splitn(6, ' ').collect();
    let [foundation, component, transport, priority, own, rest] = words[..] else {
        return vec![line.into()];
    };
    let (Ok(priority), Ok(own)) = (priority.parse::<u32>(), own.parse::<IpAddr>()) else {
        return vec![line.into()];
    };
    let mut addresses: Vec<&IpAddr> = announce.iter().filter(|ip| ip.is_ipv4() == own.is_ipv4()).collect();
    if addresses.is_empty() {
        addresses.push(&own);
    }
    let candidate = |(ip, rank): (&IpAddr, u32)| {
        // Candidates that share a foundation are not checked in parallel.
        let suffix = if rank == 0 { String::new() } else { format!("x{rank}") };
        let priority = priority.saturating_sub(rank * LOCAL_PREFERENCE_STEP);
        format!("{foundation}{suffix} {component} {transport} {priority} {ip} {rest}")
    };
    addresses.into_iter().zip(0..).map(candidate).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_candidate_becomes_the_announced_addresses_of_its_family() {
        let sdp = "v=0\r\no=- 1 1 IN IP4 10.0.0.5\r\nm=audio 9 UDP/TLS/RTP/SAVPF 111\r\n\
                   a=candidate:1 1 udp 2130706431 10.0.0.5 40000 typ host\r\n\
                   a=candidate:2 1 udp 2130706431 2001:db8::5 40000 typ host\r\n\
                   a=end-of-candidates\r\nm=video 9 UDP/TLS/RTP/SAVPF 96\r\n";
        assert_eq!(with_candidates(sdp, &[]), sdp);
        let announce = ["203.0.113.7", "192.168.1.5"].map(|ip| ip.parse().unwrap());
        let public = sdp.replace("10.0.0.5 40000", "203.0.113.7 40000");
        assert_eq!(with_candidates(sdp, &announce[..1]), public);
        let local = "a=candidate:1x1 1 udp 2130706175 192.168.1.5 40000 typ host\r\na=candidate:2";
        assert_eq!(with_candidates(sdp, &announce), public.replace("a=candidate:2", local));
    }
}
