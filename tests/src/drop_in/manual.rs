//! Extracts settings and commands from the manual's pages on official nodes, so that tests use exactly what operators are told to
//! use.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use ollin_dev_l1::DevAccount;

use super::access::NodeAccess;
use super::setup::SigningSetup;

const MANUAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs");

/// The pages that have sections on official nodes, in the order in which they are searched.
const PAGES: [&str; 5] = ["by-hand.md", "why.md", "trouble.md", "reliability.md", "status.md"];

/// The text under one heading of the manual. Its methods fail if the text lacks the requested content.
#[derive(Debug)]
pub struct ManualSection(String);

impl ManualSection {
    /// Reads the section under `heading` in the first page on official nodes that has it, up to the next heading.
    pub fn read(heading: &str) -> Result<Self> {
        let section = PAGES.iter().find_map(|page| Self::read_from(page, heading).ok());
        section.with_context(|| format!("none of the pages {} has '{heading}'", PAGES.join(", ")))
    }

    /// Reads the section under `heading` in the manual's page `file`, up to the next heading.
    pub fn read_from(file: &str, heading: &str) -> Result<Self> {
        let page = std::fs::read_to_string(format!("{MANUAL}/{file}")).with_context(|| format!("reading {MANUAL}/{file}"))?;
        let (_, rest) = page.split_once(&format!("## {heading}\n")).with_context(|| format!("{file} has no '{heading}'"))?;
        Ok(Self(rest.split_once("\n##").map_or(rest, |(section, _)| section).to_owned()))
    }

    /// Returns the section's fenced code blocks in `language`. Fails unless there are exactly `N`, so that a block added to the
    /// manual cannot go untested.
    pub fn blocks<const N: usize>(&self, language: &str) -> Result<[String; N]> {
        let fenced = self.0.split("```").skip(1).step_by(2);
        let blocks: Vec<String> = fenced.filter_map(|block| block.strip_prefix(language)).map(Into::into).collect();
        blocks.try_into().ok().with_context(|| format!("expected {N} blocks of {language} in: {:.60}", self.0.trim()))
    }

    /// Returns the cells of the section's table, without the header row and without bold markers.
    pub fn rows(&self) -> Vec<Vec<String>> {
        let rows = self.0.lines().filter_map(|line| line.strip_prefix("| ")?.strip_suffix(" |")).skip(1);
        rows.map(|row| row.split(" | ").map(|cell| cell.replace("**", "")).collect()).collect()
    }

    /// Returns the environment variables in the section's `ini` block. `own` maps the manual's example values to the test's
    /// values.
    pub fn settings(&self, own: &[(&str, String)]) -> Result<BTreeMap<String, String>> {
        let [block] = self.blocks("ini")?;
        Ok(variables(&block, own))
    }

    /// Returns N from the section's phrase "at most N slots and one L1 slot", which bounds the pause in signing during a
    /// migration.
    pub fn pause_slots(&self) -> Result<u64> {
        let (before, _) = self.0.split_once(" slots and one L1 slot").context("the page names no pause")?;
        Ok(before.rsplit_once("at most ").context("the pause has no bound")?.1.parse()?)
    }
}

/// Parses the `NAME=value` lines of `text`. `own` maps the manual's example values to the test's values.
pub fn variables(text: &str, own: &[(&str, String)]) -> BTreeMap<String, String> {
    let pairs = text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), replace_examples(value, own))).collect()
}

/// Returns the environment variables and keystore that the manual's section `heading` gives for a node whose attester keys are
/// held by the cluster.
///
/// # Errors
/// When the section lacks either of them.
pub fn node_setup(heading: &str, access: &NodeAccess, attesters: &[DevAccount], publisher: &DevAccount) -> Result<SigningSetup> {
    let (database_port, signer_port) = (access.database_port, access.signer_port.context("no signer port")?);
    let own = [
        ("node-1", access.user.clone()),
        (":5432", format!(":{database_port}")),
        (":15432", format!(":{database_port}")),
        (":9000", format!(":{signer_port}")),
        (":19000", format!(":{signer_port}")),
        ("TOKEN", access.signer_token()),
        ("SECRET", access.secret.clone()),
        ("ollin-1f3a9c07", access.database.clone()),
        ("/ca.pem", access.authority.as_ref().map(|file| file.display().to_string()).unwrap_or_default()),
        ("ADDRESS", attesters.iter().map(|account| account.address.to_string()).collect::<Vec<_>>().join("\",\"")),
        ("PUBLISHER_KEY", publisher.private_key.to_string()),
        ("COINBASE", publisher.address.to_string()),
        ("FEE_RECIPIENT", format!("{:#066x}", 0)),
    ];
    let section = ManualSection::read(heading)?;
    let [keystore] = section.blocks("json")?;
    let keystore = serde_json::from_str(&replace_examples(&keystore, &own))?;
    Ok(SigningSetup { environment: section.settings(&own)?, keystore, signatures_file: access.signatures_file.clone() })
}

/// Replaces each example value in `text` with the test's value. Inserted values are not scanned again, because they may contain
/// another example.
fn replace_examples(text: &str, own: &[(&str, String)]) -> String {
    let Some(((example, value), others)) = own.split_first() else { return text.to_owned() };
    text.split(example).map(|piece| replace_examples(piece, others)).collect::<Vec<_>>().join(value)
}
