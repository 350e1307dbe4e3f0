//! Implements `ollin cluster migrate-back --files-only`, for the way back by hand.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use ollin_apply::plan::ApplyFindings;
use ollin_folder::source::{Destination, HOST_OVERRIDE_FILE, OVERRIDE_FILE, SourceFolder, WAY_BACK_FOLDER, WayBackRecord};
use ollin_hosts::session::invalid_folder;

use super::arguments::WayBackArgs;
use super::plan::is_recipient;
use super::refusal::refusal;
use super::report::{WayBackReport, WayBackState};

const WARNINGS: [&str; 2] = [
    "nothing was checked or released, so these files can get your stake slashed: follow docs/go-back.md before a node gets them",
    "the folder does not know which keys are unbound or released, or sign elsewhere: leave each such attester out with --remove",
];

/// Writes each node's settings and keys into the folder, and contacts no host.
pub(super) async fn write_way_back_files(mut folder: SourceFolder, arguments: &WayBackArgs) -> Result<WayBackReport> {
    let rendered = folder.render().await.map_err(invalid_folder)?;
    let recorded = folder.history.way_back.clone();
    let destination = arguments.destination(&folder, recorded.as_ref().map(|record| &record.destination))?;
    // These files would give each of those nodes every key.
    let remedy =
        "the move of several nodes is being given up: repeat `ollin cluster migrate-back`, or name one node with --to-node";
    ensure!(!matches!(destination, Destination::AsBefore(_)), refusal(remedy));
    let of_record = recorded.iter().flat_map(|record| &record.attesters);
    let given_up = arguments.removed_attesters(&rendered.attesters.iter().chain(of_record).copied().collect())?;
    let attesters = &recorded.as_ref().map_or_else(|| rendered.attesters.clone(), WayBackRecord::returned_attesters) - &given_up;
    let mut keystores = folder.keystores_with_keys(&rendered, &attesters).map_err(|error| refusal(format!("{error:#}")))?;
    let before = folder.before_move()?.databases;
    let mut nodes = BTreeMap::new();
    let mut replacements = Vec::new();
    for (name, present) in rendered.nodes.iter().filter(|(name, _)| is_recipient(&destination, name)) {
        let known = arguments.url_of(name).or(arguments.to_postgres.as_deref()).or_else(|| before.get(name)?.as_deref());
        let url = match destination {
            Destination::Postgres => Some(known.map_or_else(|| arguments.database_url(&folder), |url| Ok(url.to_owned()))?),
            Destination::Node(_) | Destination::AsBefore(_) => None,
        };
        let mut files = folder.settings_without_ollin(name, present, url.as_deref())?;
        files.extend(keystores.remove(name).unwrap_or_default().signing_files);
        if let Some(file) = files.remove(OVERRIDE_FILE) {
            let target = if folder.history.renamed_overrides.contains(name) { HOST_OVERRIDE_FILE } else { OVERRIDE_FILE };
            files.insert(target.to_owned(), file);
            let mut task =
                format!("on the host of {name}, replace {target} with the file of that name in {WAY_BACK_FOLDER}/{name}");
            // Another copy of this folder may have renamed the file.
            if target == OVERRIDE_FILE {
                task.extend([". If that host has an ", HOST_OVERRIDE_FILE, " that is no link, replace that one instead"]);
            }
            replacements.push(task);
        }
        nodes.insert(name.clone(), files);
    }
    folder.write_way_back(&nodes).map_err(invalid_folder)?;
    let mut findings = ApplyFindings { warnings: WARNINGS.map(str::to_owned).into(), ..ApplyFindings::default() };
    findings.warnings.extend(replacements);
    if arguments.to_postgres.is_some() && nodes.keys().any(|name| arguments.url_of(name).is_none()) {
        findings.warnings.push("each node without a --node-url has the URL of --to-postgres, with its password".to_owned());
    }
    let release = recorded.and_then(|record| record.key_release).unwrap_or_default();
    Ok(WayBackReport::new(WayBackState::FilesWritten, attesters, &release, findings))
}
