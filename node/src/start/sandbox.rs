//! Explains a replica's failure that the sandbox of its systemd unit has caused.

use ollin_config::NodeConfig;
use ollin_console::sandbox::Restriction;
use ollin_doctor::WrittenPath;

/// The restrictions on the paths in a replica's settings. They only explain a failure and never cause one, because a read-only
/// folder may hold writable mounts.
pub(super) struct SandboxFaults(Vec<String>);

impl SandboxFaults {
    /// Examines the paths, and logs a warning for each path that systemd will delete.
    pub(super) fn find(config: &NodeConfig) -> Self {
        let written = WrittenPath::all(config);
        written.iter().filter_map(WrittenPath::warning).for_each(|warning| tracing::warn!("{warning}"));
        let verifier = config.proofs.as_ref().and_then(|proofs| {
            let binary = &proofs.verifier.binary;
            Restriction::on_reading(binary).map(|restriction| format!("{} cannot be run: {restriction}", binary.display()))
        });
        Self(written.iter().filter_map(WrittenPath::fault).chain(verifier).collect())
    }

    /// Adds a line to the error for each fault.
    pub(super) fn explain(self, error: anyhow::Error) -> anyhow::Error {
        let Self(mut lines) = self;
        if lines.is_empty() {
            lines.extend(Restriction::of_error(error.as_ref()).map(|restriction| restriction.to_string()));
        }
        if lines.is_empty() { error } else { anyhow::anyhow!("{error:#}\n  {}", lines.join("\n  ")) }
    }
}
