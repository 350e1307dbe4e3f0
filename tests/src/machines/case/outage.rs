//! The case that breaks a cluster in many ways, and repairs it only by what `ollin status` says.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use ollin_judgement::MOUNT_FIRST;
use ollin_schema::view::{Outage, OutageCause};
use serde_json::json;

use self::Fault::{CutOff, Emptied, Rebooted, Stopped, Unmounted};
use crate::machines::{Machine, OperatorSite};
use crate::wait::until_ok;

/// The commands of Ollin that an outage may take, apart from diagnoses.
const MAX_COMMANDS: usize = 3;
/// The time for which a diagnosis must stay the same before the operator acts. The replicas need three seconds to miss a member.
const READING_TIME: Duration = Duration::from_secs(4);

/// The faults of the second and the third host, each pair with the cause that the status must name first. The last pair ends in
/// a recovery.
const OUTAGES: [([Option<Fault>; 2], Option<OutageCause>); 15] = [
    ([None, Some(Stopped)], Some(OutageCause::Stopped)),
    ([None, Some(CutOff)], Some(OutageCause::CutOff)),
    ([None, Some(Emptied)], Some(OutageCause::Halted)),
    ([None, Some(Rebooted)], None),
    ([Some(Rebooted), Some(Rebooted)], None),
    ([Some(Stopped), Some(Stopped)], Some(OutageCause::Stopped)),
    ([Some(Stopped), Some(CutOff)], Some(OutageCause::Stopped)),
    ([Some(Stopped), Some(Emptied)], Some(OutageCause::Stopped)),
    ([Some(Stopped), Some(Rebooted)], Some(OutageCause::Stopped)),
    ([Some(CutOff), Some(CutOff)], Some(OutageCause::CutOff)),
    ([Some(CutOff), Some(Emptied)], Some(OutageCause::CutOff)),
    ([Some(CutOff), Some(Rebooted)], Some(OutageCause::CutOff)),
    ([Some(Emptied), Some(Rebooted)], Some(OutageCause::Waiting)),
    ([Some(Unmounted), Some(Unmounted)], Some(OutageCause::LogsLost)),
    ([Some(Emptied), Some(Emptied)], Some(OutageCause::LogsLost)),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Stopped,
    CutOff,
    /// The data directory is deleted, so the replica halts.
    Emptied,
    /// The replica restarts without its anchor.
    Rebooted,
    /// The replica starts with an empty data directory, while its own is intact elsewhere.
    Unmounted,
}

pub(super) async fn follow_the_messages(site: &OperatorSite) -> Result<()> {
    for (faults, cause) in OUTAGES {
        println!("\nThe second and the third host get {faults:?}.");
        site.wait_for_replicas().await?;
        let broken = Vec::from_iter(site.hosts[1..].iter().zip(faults).filter_map(|(host, fault)| Some((&**host, fault?))));
        site.while_competing(async {
            for (host, fault) in &broken {
                inflict(site, host, *fault).await?;
            }
            let commands = repair(site, &broken, cause).await?;
            ensure!(commands <= MAX_COMMANDS, "the repair has taken {commands} commands");
            site.wait_for_signatures(&site.attester).await
        })
        .await
        .with_context(|| format!("{faults:?}"))?;
    }
    for host in &site.hosts[1..] {
        host.run("find /var/lib/ollin -mindepth 1 -delete").await?;
    }
    site.folder.run_agreeing("ollin cluster apply").await?;
    site.wait_for_replicas().await
}

async fn inflict(site: &OperatorSite, host: &Machine, fault: Fault) -> Result<()> {
    let while_stopped = match fault {
        CutOff => {
            return site
                .hosts
                .iter()
                .filter(|other| other.id != host.id)
                .try_for_each(|other| site.network.cut(host.id, other.id));
        }
        Stopped => return host.run("systemctl stop ollin").await.map(drop),
        Emptied => "find /var/lib/ollin -mindepth 1 -delete",
        Rebooted => "find /dev/shm -mindepth 1 -delete",
        Unmounted => "mkdir /var/lib/disk; mv /var/lib/ollin/* /var/lib/disk",
    };
    host.run(&format!("systemctl stop ollin; {while_stopped}; systemctl start ollin")).await.map(drop)
}

/// Does what the diagnosis says until there is none, and returns the number of Ollin's commands.
async fn repair(site: &OperatorSite, broken: &[(&Machine, Fault)], first_cause: Option<OutageCause>) -> Result<usize> {
    let mut unmounted = Vec::from_iter(broken.iter().filter(|(_, fault)| *fault == Unmounted));
    let mut commands = 0;
    for round in 0..=MAX_COMMANDS + broken.len() {
        let outage = lasting_diagnosis(site, first_cause.filter(|_| round == 0)).await?;
        let Some(outage) = outage else { return Ok(commands) };
        println!("{}", outage.message);
        if round == 0 && (!outage.stops_signing || outage.cause == OutageCause::LogsLost) {
            ensure_all_agree(site, &outage).await?;
        }
        match (&outage.command, outage.cause) {
            _ if outage.message.contains(MOUNT_FIRST) && !unmounted.is_empty() => {
                let mount =
                    "systemctl stop ollin; rm -r /var/lib/ollin/*; mv /var/lib/disk/* /var/lib/ollin; systemctl start ollin";
                for (host, _) in unmounted.drain(..) {
                    host.run(mount).await?;
                }
            }
            (None, OutageCause::CutOff) => site.network.restore_links()?,
            (Some(command), OutageCause::LogsLost) => commands += recover(site, command).await?,
            (Some(command), _) => {
                site.folder.run_agreeing(command).await?;
                commands += 1;
            }
            (None, _) => bail!("the diagnosis has no step: {}", outage.message),
        }
    }
    bail!("the advice goes in a circle")
}

/// Waits for a diagnosis that lasts and needs the operator, or for the lasting absence of any. A given `cause` must be the one.
async fn lasting_diagnosis(site: &OperatorSite, cause: Option<OutageCause>) -> Result<Option<Outage>> {
    let last = RefCell::new((None, Instant::now()));
    until_ok("a lasting diagnosis", async || {
        let output = site.folder.try_run_quietly("ollin status --json").await?;
        ensure!(output.json["health"].is_object(), "{}", output.text);
        let outage: Option<Outage> = serde_json::from_value(output.json["diagnosis"][0].clone())?;
        if last.borrow().0 != outage {
            last.replace((outage.clone(), Instant::now()));
        }
        let is_expected = cause.is_none() || outage.as_ref().map(|outage| outage.cause) == cause;
        let is_final = !outage.as_ref().is_some_and(Outage::may_pass) && last.borrow().1.elapsed() > READING_TIME;
        ensure!(is_expected && is_final, "the diagnosis is {outage:?}");
        Ok(outage)
    })
    .await
}

/// Checks that the doctor, `apply` and the refusals name what the status has named.
async fn ensure_all_agree(site: &OperatorSite, outage: &Outage) -> Result<()> {
    let checks = site.folder.try_run_quietly("ollin doctor --json").await?.json["checks"].take();
    ensure!(checks[0]["message"] == outage.message, "the doctor begins with {}", checks[0]);
    let mut others = checks.as_array().into_iter().flatten().skip(1).filter(|check| check["subject"] != "disk");
    let repetition = others.find(|check| check["verdict"] == "fail" && outage.cause != OutageCause::CutOff);
    ensure!(repetition.is_none(), "the doctor also says {}", json!(repetition));
    if outage.cause != OutageCause::LogsLost {
        return Ok(());
    }
    site.folder.apply_fails("").await?.ensure_mentions(&[&outage.message])?;
    site.folder.is_refused("ollin cluster heal 3", "quorum_lost").await?.ensure_mentions(&[&outage.message])?;
    site.folder.run_with_code("ollin cluster create --via 3", 1).await?.ensure_mentions(&["is halted", "is empty"])
}

/// Follows the advice for a lost quorum, and then that of each command. Returns the number of commands.
async fn recover(site: &OperatorSite, command: &str) -> Result<usize> {
    for host in &site.hosts {
        host.run("systemctl stop ollin").await?;
    }
    let places = "--data-directory /var/lib/ollin --cluster-directory /etc/ollin/cluster";
    let said = site.hosts[0]
        .run(&format!("setpriv --reuid ollin --regid ollin --clear-groups {command} {places} --confirm-lost 2,3"))
        .await?;
    let follow = "ollin cluster apply --accept recovered";
    ensure!(said.contains(follow), "the recovery says: {said}");
    let asks_again = site.folder.try_run(&format!("{follow} --yes")).await?.text.contains("apply again, because");
    if asks_again {
        site.folder.try_run("ollin cluster apply --yes").await?;
    }
    site.restart_nodes().await?;
    Ok(2 + usize::from(asks_again))
}
