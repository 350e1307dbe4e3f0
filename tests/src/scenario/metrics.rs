//! Parses the Prometheus text that a replica serves at `/metrics`.

/// Returns the labels and the value of every series of the metric `name`.
pub(super) fn series<'a>(metrics: &'a str, name: &str) -> impl Iterator<Item = (&'a str, f64)> {
    let name = name.to_owned();
    metrics.lines().filter_map(move |line| {
        let rest = line.strip_prefix(&name)?;
        let (labels, value) = rest.rsplit_once(' ')?;
        let own = labels.is_empty() || labels.starts_with('{');
        own.then_some((labels, value.parse().ok()?))
    })
}
