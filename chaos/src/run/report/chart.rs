//! Draws a timeline as one SVG image, with panels that share the time axis.

use super::timeline::{Bucket, Timeline};
use html_escape::encode_quoted_attribute as escape;
use std::{collections::BTreeSet, fmt::Write as _};

const WIDTH: f64 = 1200.0;
/// Space for the labels.
const LEFT: f64 = 120.0;
const LANE_HEIGHT: f64 = 13.0;
const PLOT_HEIGHT: f64 = 90.0;
/// The Okabe-Ito palette, which stays distinct with colour blindness.
const COLORS: [&str; 8] = [
    "#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9", "#d55e00", "#f0e442", "#555555",
];

/// A line of a plot: its name, and its value in a bucket.
type Series<'a> = (&'a str, &'a dyn Fn(&Bucket) -> Option<f64>);

pub(super) fn svg(timeline: &Timeline) -> String {
    let mut chart = Chart {
        timeline,
        body: String::new(),
        y: 0.0,
    };
    chart.faults();
    chart.leaders();
    chart.throughput();
    chart.latency();
    chart.finish()
}

struct Chart<'a> {
    timeline: &'a Timeline,
    body: String,
    /// The top of the next element.
    y: f64,
}

fn node_color(id: u64) -> &'static str {
    COLORS[id.saturating_sub(1) as usize % COLORS.len()]
}

impl Chart<'_> {
    fn x(&self, seconds: f64) -> f64 {
        LEFT + (WIDTH - LEFT) * (seconds / self.timeline.seconds).min(1.0)
    }

    fn text(&mut self, x: f64, y: f64, attributes: &str, text: &str) {
        let _ = write!(
            self.body,
            "<text x='{x:.1}' y='{y:.1}' {attributes}>{}</text>",
            escape(text)
        );
    }

    fn label(&mut self, y: f64, text: &str) {
        self.text(LEFT - 6.0, y, "text-anchor='end'", text);
    }

    fn heading(&mut self, title: &str, legend: &[(String, &str)]) {
        self.y += 20.0;
        self.text(0.0, self.y, "class='heading'", title);
        let mut x = LEFT;
        for (name, color) in legend {
            let _ = write!(
                self.body,
                "<circle cx='{}' cy='{}' r='4' fill='{color}'/>",
                x + 4.0,
                self.y - 4.0
            );
            self.text(x + 12.0, self.y, "", name);
            x += 28.0 + 6.5 * name.len() as f64;
        }
        self.y += 8.0;
    }

    /// A row of bars: (from, to, colour, tooltip).
    fn lane(&mut self, name: &str, bars: Vec<(f64, f64, &str, String)>) {
        self.label(self.y + LANE_HEIGHT - 3.0, name);
        for (from, to, color, tooltip) in bars {
            let (x, y, height, tooltip) = (self.x(from), self.y + 1.0, LANE_HEIGHT - 2.0, escape(&tooltip));
            let width = (self.x(to) - x).max(1.5);
            let _ = write!(
                self.body,
                "<rect x='{x:.1}' y='{y}' width='{width:.1}' height='{height}' fill='{color}'><title>{tooltip}</title></rect>"
            );
        }
        self.y += LANE_HEIGHT;
    }

    fn faults(&mut self) {
        let (observed, missing, failed) = ("#3c4048", "#b9bbc6", "#d93025");
        let legend = [
            ("took effect", observed),
            ("no effect", missing),
            ("did not heal", failed),
        ];
        self.heading("Faults", &legend.map(|(name, color)| (name.into(), color)));
        let faults = &self.timeline.faults;
        for kind in faults.iter().map(|fault| &fault.kind).collect::<BTreeSet<_>>() {
            let bars = faults.iter().filter(|fault| fault.kind == *kind).map(|fault| {
                let color = match fault.effect.as_str() {
                    "installed" => observed,
                    "failed" => failed,
                    _ => missing,
                };
                (
                    fault.from,
                    fault.to,
                    color,
                    format!("{:?}: {}", fault.targets, fault.evidence),
                )
            });
            self.lane(kind, bars.collect());
        }
    }

    fn leaders(&mut self) {
        let Timeline { leaders, seconds, .. } = self.timeline;
        let nodes: BTreeSet<u64> = leaders.values().flatten().map(|(_, node)| *node).collect();
        let legend: Vec<_> = nodes.iter().map(|id| (format!("node {id}"), node_color(*id))).collect();
        self.heading("Leaders", &legend);
        for (shard, changes) in leaders {
            let ends = changes.iter().skip(1).map(|(t, _)| *t).chain([*seconds]);
            let bars = changes.iter().zip(ends);
            let bars = bars.map(|((from, id), to)| (*from, to, node_color(*id), format!("node {id}")));
            self.lane(&format!("shard {shard}"), bars.collect());
        }
    }

    fn throughput(&mut self) {
        let Timeline {
            buckets,
            bucket_seconds,
            ..
        } = self.timeline;
        let rate = |count: u64| Some(count as f64 / bucket_seconds);
        let counts = buckets
            .iter()
            .map(|bucket| bucket.unknown.max(bucket.latencies_ms.len() as u64));
        let top = (counts.max().unwrap_or(0) as f64 / bucket_seconds / 20.0)
            .ceil()
            .max(1.0)
            * 20.0;
        let series: [Series<'_>; 3] = [
            ("with a verdict", &|bucket| rate(bucket.latencies_ms.len() as u64)),
            ("unknown outcome", &|bucket| rate(bucket.unknown)),
            ("accepted", &|bucket| rate(bucket.accepted)),
        ];
        self.plot("Bids per second", &series, &[0.0, top / 2.0, top], |value| value / top);
    }

    fn latency(&mut self) {
        let series: [Series<'_>; 2] = [
            ("median", &|bucket| bucket.latency_ms(0.5)),
            ("p99", &|bucket| bucket.latency_ms(0.99)),
        ];
        self.plot("Bid latency, ms", &series, &[1.0, 10.0, 100.0, 1e3, 1e4], |ms| {
            ms.log10() / 4.0
        });
    }

    /// `scale` maps a value to its share of the height. A bucket without a value interrupts the line.
    fn plot(&mut self, title: &str, series: &[Series<'_>], ticks: &[f64], scale: impl Fn(f64) -> f64) {
        let legend: Vec<_> = series
            .iter()
            .zip(COLORS)
            .map(|((name, _), color)| ((*name).into(), color))
            .collect();
        self.heading(title, &legend);
        let bottom = self.y + 4.0 + PLOT_HEIGHT;
        let y = |value| bottom - PLOT_HEIGHT * scale(value).clamp(0.0, 1.0);
        for tick in ticks {
            let _ = write!(self.body, "<path class='grid' d='M{LEFT} {}H{WIDTH}'/>", y(*tick));
            self.label(y(*tick) + 4.0, &tick.to_string());
        }
        for ((_, value), color) in series.iter().zip(COLORS) {
            let point = |(n, bucket): (usize, &Bucket)| {
                let x = self.x((n as f64 + 0.5) * self.timeline.bucket_seconds);
                Some(format!("{x:.1},{:.1} ", y(value(bucket)?)))
            };
            let points: Vec<_> = self.timeline.buckets.iter().enumerate().map(point).collect();
            for line in points.split(Option::is_none).filter(|line| !line.is_empty()) {
                let line: String = line.iter().flatten().cloned().collect();
                let _ = write!(self.body, "<polyline stroke='{color}' points='{line}'/>");
            }
        }
        self.y = bottom + 4.0;
    }

    fn finish(mut self) -> String {
        let panels = std::mem::take(&mut self.body);
        let seconds = self.timeline.seconds as usize;
        let step = [5, 10, 30, 60, 120, 300].into_iter().find(|step| seconds / step <= 14);
        for t in (0..seconds).step_by(step.unwrap_or(seconds / 10)) {
            let x = self.x(t as f64);
            let _ = write!(self.body, "<path class='grid' d='M{x:.1} 28V{}'/>", self.y);
            self.text(
                x,
                self.y + 12.0,
                "text-anchor='middle'",
                &format!("{}:{:02}", t / 60, t % 60),
            );
        }
        let (height, axis) = (self.y + 18.0, self.body);
        format!(
            "<svg viewBox='0 0 {WIDTH} {height}' role='img' \
             aria-label='Faults, leaders, throughput and latency over time'>{axis}{panels}</svg>"
        )
    }
}
