//! The manual's page on official nodes, as tests follow it.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use ollin_dev_l1::Account;
use serde_json::Value;

use super::access::Access;

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/official-nodes.md");

/// What stands under one heading. A method fails when the page lacks what it is asked for.
#[derive(Debug)]
pub struct Section(String);

impl Section {
    /// Reads the text from `heading` to the next heading.
    pub fn read(heading: &str) -> Result<Self> {
        let page = std::fs::read_to_string(PATH).context(PATH)?;
        let (_, rest) = page.split_once(&format!("## {heading}\n")).with_context(|| format!("{PATH} has no '{heading}'"))?;
        Ok(Self(rest.split_once("\n##").map_or(rest, |(section, _)| section).to_owned()))
    }

    /// Its fenced blocks of a language. A test names their number, so that none is added without being followed.
    pub fn blocks<const N: usize>(&self, language: &str) -> Result<[String; N]> {
        let fenced = self.0.split("```").skip(1).step_by(2);
        let blocks: Vec<String> = fenced.filter_map(|block| block.strip_prefix(language)).map(Into::into).collect();
        blocks.try_into().ok().with_context(|| format!("expected {N} blocks of {language} in: {:.60}", self.0.trim()))
    }

    /// The cells of its table's rows, without emphasis.
    pub fn rows(&self) -> Vec<Vec<String>> {
        let rows = self.0.lines().filter_map(|line| line.strip_prefix("| ")?.strip_suffix(" |")).skip(1);
        rows.map(|row| row.split(" | ").map(|cell| cell.replace("**", "")).collect()).collect()
    }

    /// Its variables, with the page's examples replaced by own values.
    pub fn settings(&self, own: &[(&str, String)]) -> Result<BTreeMap<String, String>> {
        let [block] = self.blocks("ini")?;
        let pairs = block.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once('='));
        Ok(pairs.map(|(name, value)| (name.to_owned(), fill(value, own))).collect())
    }

    /// The number in its "at most N slots and one L1 slot".
    pub fn pause_slots(&self) -> Result<u64> {
        let (before, _) = self.0.split_once(" slots and one L1 slot").context("the page names no pause")?;
        Ok(before.rsplit_once("at most ").context("the pause has no bound")?.1.parse()?)
    }
}

/// The variables that the page gives a node of a cluster.
///
/// # Errors
/// When the page has none.
pub fn node_settings(access: &Access) -> Result<BTreeMap<String, String>> {
    Section::read("Set up the nodes")?.settings(&[
        ("node-1", access.user.clone()),
        (":5432", format!(":{}", access.database_port)),
        ("SECRET", access.secret.clone()),
        ("ollin-1f3a9c07", access.database.clone()),
        ("/ca.pem", access.authority.as_ref().context("the page's nodes use TLS")?.display().to_string()),
    ])
}

/// The keystore that the page gives a node whose attester keys are in the cluster.
///
/// # Errors
/// When the page has none.
pub fn node_keystore(access: &Access, attesters: &[Account], publisher: &Account) -> Result<Value> {
    let [block] = Section::read("Set up the nodes")?.blocks("json")?;
    let own = [
        (":9000", format!(":{}", access.signer_port.context("no signer port")?)),
        ("SECRET", access.secret.clone()),
        ("ADDRESS", attesters.iter().map(|account| account.address.to_string()).collect::<Vec<_>>().join("\",\"")),
        ("PUBLISHER_KEY", publisher.private_key.to_string()),
        ("FEE_RECIPIENT", format!("{:#066x}", 0)),
    ];
    Ok(serde_json::from_str(&fill(&block, &own))?)
}

/// Replaces in one pass: an own value may contain another example.
fn fill(text: &str, own: &[(&str, String)]) -> String {
    let Some(((example, value), others)) = own.split_first() else { return text.to_owned() };
    text.split(example).map(|piece| fill(piece, others)).collect::<Vec<_>>().join(value)
}
