//! The official signer with three replicas as its database, beside PostgreSQL.

use std::time::Duration;

use alloy_primitives::B256;
use anyhow::{Context, Result};
use ollin_dev_l1::Profile;
use ollin_protocol::official::Family;
use ollin_tests::drop_in::{Access, Cluster, Site, attester};
use serde_json::json;

use crate::peer::Database;
use crate::report::{Section, met, ms, ratio};
use crate::rounds::Rounds;
use crate::setting::{CALLERS, Setting};

const ALONE: &str = "PostgreSQL alone";
const STANDBY: &str = "PostgreSQL, one synchronous standby";
const LEADER: &str = "Ollin, at the leader";
const FOLLOWER: &str = "Ollin, at a follower";
const MANUAL: &str = "Ollin, at the leader, with TLS, password and the idle time-out of 1 ms";

pub(super) fn answer(setting: &Setting) -> Result<Section> {
    // Another question may have installed it.
    drop(rustls::crypto::ring::default_provider().install_default());
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(measure(setting))
}

async fn measure(setting: &Setting) -> Result<Section> {
    let mut section = Section::new("official-nodes");
    let Some(mut official) = setting.official("postgres", Duration::ZERO)? else {
        section.line("Not measured: it needs the official signer.");
        return Ok(section);
    };
    let site = Site::start(Profile::Failover, &setting.at("ours")).await?;
    let attesters: Vec<_> = (0..500).map(attester).collect();
    let mut cluster = cluster(&site).await?;
    site.reach(cluster.create(Family::V4, &attesters).await? + 1).await?;
    let keys: Vec<B256> = attesters.iter().map(|account| account.private_key).collect();
    let chain = json!({"rollup": site.rollup.address, "genesis": site.clock.genesis_time, "seconds": site.clock.slot_duration, "keys": keys});
    official.signer.use_chain(&chain)?;
    let plain = |id| json!({"databaseUrl": Access { authority: None, ..cluster.access("node-1", &[id]) }.url()});
    let url = cluster.access("node-1", &[3]).url().replace("verify-full", "no-verify");
    let subjects = [
        (ALONE, Database::Alone, 1),
        (STANDBY, Database::WithStandby, 1),
        (LEADER, official.signer.add(&plain(1))?, 1),
        (FOLLOWER, official.signer.add(&plain(2))?, 1),
        (MANUAL, official.signer.add(&json!({"databaseUrl": url, "poolIdleTimeoutMs": 1}))?, 3),
    ];
    let mut rounds = Rounds::default();
    for _ in 0..setting.rounds() {
        for (subject, database, leader) in subjects {
            if cluster.leader().await? != leader {
                cluster.ollin(leader, &["cluster", "transfer", "--to", &leader.to_string()]).await?.done()?;
            }
            for callers in CALLERS {
                rounds.add(subject, callers, &official.signer.load(database, setting.load(callers))?)?;
            }
        }
    }
    tables(&rounds, &mut section)?;
    Ok(section)
}

/// Replicas 1 and 2 ask for neither TLS nor a password, like the PostgreSQL that they are compared with.
async fn cluster(site: &Site) -> Result<Cluster> {
    let mut cluster = Cluster::lay_out(site, "cluster", &[]).await?;
    for replica in &mut cluster.replicas {
        replica.unset("OLLIN_FAILPOINTS");
        if replica.id() != 3 {
            ["OLLIN_PORTS_SECRET_FILE", "OLLIN_PORTS_CERTIFICATE", "OLLIN_PORTS_KEY"]
                .into_iter()
                .for_each(|name| replica.unset(name));
        }
    }
    cluster.start().await?;
    Ok(cluster)
}

fn tables(rounds: &Rounds, section: &mut Section) -> Result<()> {
    let of = |subject, callers| rounds.median(subject, callers).with_context(|| format!("{subject} was not measured"));
    section.head(["database", "one caller: p50, ms", "p99", "16 callers: duties a second", "64 callers"]);
    for subject in [ALONE, STANDBY, LEADER, FOLLOWER, MANUAL] {
        let (one, some, many) = (of(subject, 1)?.total, of(subject, 16)?.per_second, of(subject, 64)?.per_second);
        section.row([subject.to_owned(), ms(one.p50_us), ms(one.p99_us), some.to_string(), many.to_string()]);
    }
    section.head(["goal, at the leader", "measured", ""]);
    for (peer, percent) in [(ALONE, 60), (STANDBY, 45)] {
        let (ours, theirs) = (of(LEADER, 1)?.total.p50_us, of(peer, 1)?.total.p50_us);
        section.row([format!("p50 at most 0.{percent} x {peer}"), ratio(ours, theirs), met(ours * 100 <= theirs * percent)]);
        let (ours, theirs) = (of(LEADER, 64)?.per_second, of(peer, 64)?.per_second);
        section.row([format!("64 callers: at least 2 x {peer}"), ratio(ours, theirs), met(ours >= theirs * 2)]);
    }
    Ok(())
}
