//! Isolates poison records: those that the archive rejects, and that would otherwise block everything behind them.

use crate::ArchiveError;

/// Writes `items` as one batch, or one by one if the batch is rejected. Returns the index and error of each rejected
/// item. All others are stored.
///
/// # Errors
/// Fails if the archive is unavailable. The caller must then repeat all items.
pub async fn write_isolating<T: Clone, F: Future<Output = Result<(), ArchiveError>>>(
    items: &[T],
    write: impl Fn(Vec<T>) -> F,
) -> Result<Vec<(usize, ArchiveError)>, ArchiveError> {
    match write(items.to_vec()).await {
        Err(ArchiveError::Rejected(_)) => {}
        result => return result.map(|()| Vec::new()),
    }
    let mut rejected = Vec::new();
    for (index, item) in items.iter().enumerate() {
        match write(vec![item.clone()]).await {
            Err(error @ ArchiveError::Rejected(_)) => rejected.push((index, error)),
            result => result?,
        }
    }
    Ok(rejected)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{failed, rejected};

    #[tokio::test]
    async fn poison_is_skipped_and_an_outage_skips_nothing() {
        for (items, expected, expected_stored) in [
            (vec!["a", "b"], Ok(vec![]), "ab"),
            (vec!["a", "poison", "b"], Ok(vec![(1, rejected("poison"))]), "ab"),
            (vec!["a", "outage"], Err(failed("outage")), ""),
            (vec!["poison", "a", "outage", "b"], Err(failed("outage")), "a"),
        ] {
            let mut stored = parking_lot::Mutex::new(String::new());
            let write = |batch: Vec<&'static str>| {
                std::future::ready(if batch.contains(&"poison") {
                    Err(rejected("poison"))
                } else if batch.contains(&"outage") {
                    Err(failed("outage"))
                } else {
                    stored.lock().push_str(&batch.concat());
                    Ok(())
                })
            };
            assert_eq!(write_isolating(&items, write).await, expected, "{items:?}");
            assert_eq!(stored.get_mut().as_str(), expected_stored, "{items:?}");
        }
    }
}
