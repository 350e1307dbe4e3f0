//! The case with the routine tasks of `docs/operate.md` that change the folder. The nodes sign in every slot meanwhile.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::machines::OperatorSite;
use crate::machines::folder::REFUSED;
use crate::wait::until_ok;

const APPLY: &str = "ollin cluster apply --yes";

pub(super) async fn all_tasks(site: &mut OperatorSite) -> Result<()> {
    site.while_signing(replace_access_keys(site)).await?;
    site.while_signing(renew_certificates(site)).await?;
    replace_authority(site).await?;
    site.while_signing(read_a_failover(site)).await?;
    let fourth = site.start_machine("four.test").await?;
    let fifth = site.start_machine("five.test").await?;
    site.while_signing(async {
        site.folder.run("ollin cluster extend --host four.test").await?;
        site.folder.run("ollin cluster extend --host five.test").await?;
        site.folder.run_agreeing("ollin cluster apply").await?.ensure_success()?;
        ensure!(voters(site).await? == [1, 2, 3, 4, 5], "the cluster has not grown");

        // One host is dead, one runs, and one has never joined.
        fifth.power_off().await?;
        site.folder.apply_fails("").await?.ensure_mentions(&["`ollin cluster remove 5`"])?;
        site.folder.run("ollin cluster extend --host six.test").await?;
        for id in [5, 6, 4] {
            site.folder.run(&format!("ollin cluster remove {id}")).await?;
        }
        site.folder.apply("").await?.ensure_mentions(&["replica 4 is removed"])?;
        fourth.run("systemctl stop ollin; rm /etc/ollin/keys/*").await?;
        ensure!(voters(site).await? == [1, 2, 3], "a host is still a member");
        site.folder.run_at_terminal("ollin cluster remove 2", "n", REFUSED).await?.ensure_mentions(&["one more host fails"])?;

        site.hosts[2].run("systemctl stop ollin").await?;
        site.folder.is_refused("ollin cluster remove 2", "quorum_lost").await?;
        site.folder.apply("").await?.ensure_success().map(drop)
    })
    .await
}

/// Delivers a new admin key and a new metrics key, in a run that is killed after the first restart and a second one.
async fn replace_access_keys(site: &OperatorSite) -> Result<()> {
    site.folder.run("cp admin.key old-admin.key; cp metrics.key old-metrics.key; : > admin.key").await?;
    site.folder.apply_is_refused("", "folder").await?.ensure_mentions(&["admin.key holds nothing"])?;
    site.folder.write("admin.key", "a new admin key\r\n")?;
    site.folder.write("metrics.key", "a new metrics key\n")?;
    let before = site.replica_processes().await?;
    kill_apply_when(site, async || Ok(site.replica_processes().await? != before)).await?;
    site.wait_for_replicas().await?;
    site.folder.apply("").await?.ensure_success()?;
    site.folder.doctor().await?;
    for host in &site.hosts {
        let ask = |key: &str| format!("ollin attester list --via {} --api-key-file {key}", host.id);
        site.folder.run(&ask("admin.key")).await?;
        site.folder.run_with_code(&ask("old-admin.key"), 1).await?;
        let hash = site.folder.run("printf 'a new metrics key' | sha256sum | cut -c 1-64").await?.text;
        ensure!(host.read("/etc/ollin/ollin.env")?.contains(hash.trim()), "{} lacks the new metrics key", host.name);
    }
    Ok(())
}

/// Renews all certificates. The first two runs are killed, after a removal and after an exchange.
async fn renew_certificates(site: &OperatorSite) -> Result<()> {
    let certificate = |index: usize| site.hosts[index].read("/etc/ollin/cluster/cert.pem");
    let old = [certificate(0)?, certificate(1)?, certificate(2)?];
    let started = site.folder.run("date -u +%FT%TZ").await?.text;
    site.folder.run("ollin cluster certificates --renew all").await?;
    site.folder.is_refused("ollin cluster apply", "unconfirmed").await?;

    // A replica whose turn has not come must be able to restart with the files that it has meanwhile.
    kill_apply_when(site, async || Ok(voters(site).await?.len() == 2)).await?;
    kill_apply_when(site, async || Ok(certificate(1)? != old[1])).await?;
    let files = site.hosts[2].read("/etc/ollin/cluster/cluster.json")?;
    ensure!(files != site.folder.read("certificates/cluster.json")?, "the third replica has a list without its certificate");
    site.folder.apply("").await?.ensure_success()?;
    for (index, host) in site.hosts.iter().enumerate() {
        ensure!(certificate(index)? != old[index], "{} has its old certificate", host.name);
        ensure!(
            host.read("/etc/ollin/cluster/cluster.json")? == site.folder.read("certificates/cluster.json")?,
            "a list is outdated"
        );
    }
    ensure!(voters(site).await? == [1, 2, 3], "a replica has not joined again");
    let logs = site.folder.try_run_quietly(&format!("ollin cluster logs --since {}", started.trim())).await?;
    logs.ensure_mentions(&["this replica is no member"])?;
    let errors = Vec::from_iter(logs.text.lines().filter(|line| line.contains(" ERROR ")));
    ensure!(errors.is_empty(), "the renewal has logged {errors:?}");
    site.wait_for_replicas().await
}

/// Replaces the authority while the folder cannot reach one node, whose companion therefore refuses the first new certificate.
async fn replace_authority(site: &OperatorSite) -> Result<()> {
    let certificates = || Result::<Vec<_>>::from_iter(site.hosts.iter().map(|host| host.read("/etc/ollin/cluster/cert.pem")));
    let (old, description) = (certificates()?, site.folder.read("cluster.toml")?);
    let count_renewed = || certificates().map(|now| now.iter().zip(&old).filter(|(now, old)| now != old).count());
    let restart = async |index: usize| {
        site.nodes[index].machine.run("systemctl restart ollin-companion").await?;
        site.nodes[index].restart().await
    };
    site.folder.remove("nodes.node-2.ssh")?;
    site.folder.run("ollin cluster certificates --out certificates --new-authority").await?;
    site.folder.apply("").await?;
    restart(0).await?;
    site.folder.run("ollin cluster certificates --renew all").await?;
    site.folder.apply_fails("--timeout 20").await?.ensure_mentions(&["reaches the other replicas, and no longer this one"])?;
    ensure!(count_renewed()? == 1, "{} replicas have a certificate that a node refuses", count_renewed()?);

    site.folder.write("cluster.toml", description)?;
    site.folder.try_run(&format!("{APPLY} --timeout 5")).await?.ensure_mentions(&["node-2: update companion/ca.pem"])?;
    restart(1).await?;
    site.folder.apply("").await?.ensure_success()?;
    ensure!(count_renewed()? == 3, "the renewal is not finished");
    site.wait_for_signatures(&site.attester).await
}

/// Follows all logs while the leader hands over, and finds that in the merged log afterwards.
async fn read_a_failover(site: &OperatorSite) -> Result<()> {
    const EVENT: &str = "the cluster has a new leader";
    let follower = site.folder.spawn("ollin cluster logs --follow --lines 1")?;
    let shows = async |words: &str| {
        let has_line =
            |id| follower.tail(1_000).lines().any(|line| line.starts_with(&format!("replica {id} |")) && line.contains(words));
        ensure!((1..=3).all(has_line), "the followed log is {}", follower.tail(10));
        Ok(())
    };
    until_ok("the end of each log", async || shows("").await).await?;
    let leader = site.folder.run("ollin cluster transfer --json").await?.json["leader"].take();
    let term = site.folder.try_run_quietly(&format!("ollin status --json --via {leader}")).await?.json["term"].take();
    let event = format!("{EVENT} leader={leader} term={term}");
    until_ok("the new leader in each log", async || shows(&event).await).await?;
    let merged = site.folder.run(&format!("ollin cluster logs --since 5m | grep '{event}'")).await?.text;
    let times = Vec::from_iter(merged.lines().filter_map(|line| line.split(' ').nth(3)));
    ensure!(times.len() == 3 && times.is_sorted(), "the merged log is {merged}");
    let future = site.folder.run("ollin cluster logs 2 --since 2999-01-01T00:00:00 --json").await?.json;
    ensure!(future == json!({ "lines": [] }), "--since has left {future}");
    Ok(())
}

async fn kill_apply_when(site: &OperatorSite, is_due: impl AsyncFn() -> Result<bool>) -> Result<()> {
    let run = site.folder.spawn(APPLY)?;
    until_ok("the moment to kill the run", async || {
        ensure!(is_due().await?, "the run says: {}", run.tail(10));
        Ok(())
    })
    .await?;
    println!("{}\n(killed)", run.tail(20));
    Ok(())
}

async fn voters(site: &OperatorSite) -> Result<Vec<u64>> {
    let status = site.folder.try_run_quietly("ollin status --json --via 3").await?.json;
    let voters = status["members"].as_array().into_iter().flatten().filter(|member| member["voter"] == true);
    let mut ids = Vec::from_iter(voters.map(|member| &member["id"]).filter_map(Value::as_u64));
    ids.sort_unstable();
    Ok(ids)
}
