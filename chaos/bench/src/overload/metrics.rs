//! The nodes' counters, summed over the cluster.

use anyhow::{Context as _, Result};
use client::Api;
use std::{collections::BTreeMap, time::Duration};

/// A node may still be working through its backlog.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(30);

/// Values by series, such as `name{label="value"}`.
#[derive(Default)]
pub(crate) struct Metrics(BTreeMap<String, f64>);

impl Metrics {
    pub(crate) async fn scrape(api: &Api) -> Result<Metrics> {
        let http = client::tls::http().no_proxy().timeout(SCRAPE_TIMEOUT).build()?;
        let mut metrics = Metrics::default();
        for url in api.nodes() {
            let response = http.get(format!("{url}/metrics")).send().await;
            let response = response.and_then(reqwest::Response::error_for_status);
            metrics.add(&response.with_context(|| format!("scraping {url}"))?.text().await?);
        }
        Ok(metrics)
    }

    /// Adds one node's page in the Prometheus text format.
    pub(crate) fn add(&mut self, page: &str) {
        let samples = page.lines().filter(|line| !line.starts_with('#'));
        for (series, value) in samples.filter_map(|line| line.rsplit_once(' ')) {
            *self.0.entry(series.into()).or_default() += value.parse().unwrap_or(0.0);
        }
    }

    /// The counters' increases.
    pub(crate) fn since(mut self, before: &Metrics) -> Metrics {
        for (series, value) in &mut self.0 {
            *value -= before.0.get(series).unwrap_or(&0.0);
        }
        self
    }

    /// The labels and the value of each series of a metric.
    fn series<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a str, f64)> {
        self.0.iter().filter_map(move |(series, value)| {
            let labels = series.strip_prefix(name)?;
            (labels.is_empty() || labels.starts_with('{')).then_some((labels, *value))
        })
    }

    /// The sum of a metric's series, or `None` if it is not exported.
    pub(crate) fn sum(&self, name: &str) -> Option<f64> {
        self.series(name).map(|(_, value)| value).reduce(|a, b| a + b)
    }

    /// Sums by the value of `label`, over the series whose labels contain `filter`.
    pub(crate) fn sum_by(&self, name: &str, label: &str, filter: &str) -> BTreeMap<String, f64> {
        let mut sums = BTreeMap::new();
        for (labels, value) in self.series(name).filter(|(labels, _)| labels.contains(filter)) {
            let pairs = labels.trim_matches(['{', '}']).split(',');
            let mut pairs = pairs.filter_map(|pair| pair.split_once('='));
            if let Some((_, key)) = pairs.find(|(name, _)| *name == label) {
                *sums.entry(key.trim_matches('"').to_owned()).or_default() += value;
            }
        }
        sums
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn increases_are_summed_over_nodes_and_grouped_by_label() {
        let (mut before, mut after) = (Metrics::default(), Metrics::default());
        before.add("work{class=\"bid\",outcome=\"refused\"} 1\n");
        after.add("# HELP work 7\nwork{class=\"bid\",outcome=\"refused\"} 4\nwork_seconds 9\n");
        after.add("work{class=\"bid\",outcome=\"refused\"} 2\nwork{class=\"join\",outcome=\"admitted\"} 3\n");
        let increase = after.since(&before);
        assert_eq!((increase.sum("work"), increase.sum("absent")), (Some(8.0), None));
        let refused = increase.sum_by("work", "class", "outcome=\"refused\"");
        assert_eq!(refused, BTreeMap::from([("bid".into(), 5.0)]));
    }
}
