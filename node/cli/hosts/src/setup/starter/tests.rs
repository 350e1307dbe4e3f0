use ollin_fuzz::Fuzz;

use super::*;

const FOLDER: &str = "/home/ann/aztec";
const UNIT: &str = "starter /etc/systemd/system/a.service";
const CRONTAB: &str = "starter /var/spool/cron/crontabs/ann";

fn calls_in(files: &[(&str, &str)]) -> Vec<ComposeCall> {
    let host = [("homes", "root:/root\nann:/home/ann\nbob:/home/bob"), ("project-folder", FOLDER)];
    let facts = RawFacts::from_iter(host.iter().chain(files).copied());
    let mut calls = compose_calls(&facts);
    calls.retain(|call| call.concerns(Path::new(FOLDER), &["/home/ann/aztec/a.yml"]));
    calls
}

/// Checks whether the files start the node with its own file alone.
fn starts_node(files: &[(&str, &str)]) -> bool {
    calls_in(files).iter().any(|call| call.creates_containers && call.files == [Path::new("/home/ann/aztec/a.yml")])
}

#[test]
fn a_unit_is_read_with_its_continued_lines_its_user_and_its_drop_ins() {
    for unit in [
        "WorkingDirectory=/home/ann/aztec\nExecStart=/usr/bin/docker compose \\\n  -f a.yml \\\n  up",
        "Description=Ann's node\nUser=ann\nWorkingDirectory=~/aztec\nExecStart=-/usr/bin/docker-compose --file=a.yml -p up up",
        "ExecStart=/bin/sh -ec 'cd \"/home/ann/aztec\"; exec docker compose -fa.yml up'",
        "Environment=\"DIR=/home/ann/aztec\"\nExecStartPre=docker compose -f ${DIR}/a.yml create",
        "Environment=COMPOSE_FILE=/home/ann/aztec/a.yml\nExecStart=docker compose up",
    ] {
        assert!(starts_node(&[(UNIT, unit)]), "{unit}");
    }
    assert!(starts_node(&[(
        "starter /home/ann/.config/systemd/user/a.service",
        "ExecStart=docker compose -f %h/aztec/a.yml up"
    )]));
    let unit = (UNIT, "WorkingDirectory=/home/ann/aztec\nExecStart=docker compose -f a.yml up");
    let drop_in = "starter /etc/systemd/system/a.service.d/override.conf";
    assert!(!starts_node(&[unit, (drop_in, "ExecStart=\nExecStart=docker compose -f a.yml -f b.yml up")]));
}

#[test]
fn a_cron_job_is_read_from_its_users_home() {
    for job in [
        "@reboot cd ~/aztec && docker compose -f a.yml up -d",
        "0 * * * * cd /home/ann/aztec; docker compose -f a.yml up -d > log 2>&1",
        "0 * * * * cd '/home/ann/aztec/' && sudo docker compose --file ./a.yml up",
        "@reboot (cd aztec/keys/.. && docker-compose -f a.yml up)",
        "DIR=\"/home/ann\"\n@reboot docker compose -f \"$DIR/aztec/a.yml\" up",
        "@reboot docker compose -f $HOME/aztec/a.yml up",
    ] {
        assert!(starts_node(&[(CRONTAB, job)]), "{job}");
    }
    assert!(starts_node(&[("starter /etc/cron.d/a", "0 * * * * ann cd aztec; docker compose -f a.yml up")]));
}

#[test]
fn other_projects_comments_and_other_commands_start_no_node() {
    for job in [
        "# @reboot cd ~/aztec && docker compose -f a.yml up",
        "@reboot cd ~/aztec-2 && docker compose -f a.yml up",
        "@reboot cd ~/aztec && docker compose -f monitoring.yml up",
        "@reboot cd ~/aztec && docker compose logs -f a.yml up",
        "@reboot cd ~/aztec && docker compose -f a.yml pull",
        "@reboot cd ~/aztec\n@reboot docker compose -f a.yml up",
    ] {
        assert!(!starts_node(&[(CRONTAB, job)]), "{job}");
    }
    assert!(!starts_node(&[("starter /var/spool/cron/crontabs/bob", "@reboot cd ~/aztec; docker compose -f a.yml up")]));
}

#[test]
fn a_script_is_followed_from_its_starter_and_one_in_the_folder_counts_as_run_by_hand() {
    let script = "#!/bin/sh\ncd \"$(dirname \"$0\")\" || exit\nDC=\"docker compose -f a.yml\"\necho don't\n$DC up -d";
    let script = ("called /home/ann/aztec/start", script);
    let is_automatic = |files: &[(&str, &str)]| Vec::from_iter(calls_in(files).iter().map(|call| call.is_automatic));
    assert!(starts_node(&[script]));
    assert_eq!(is_automatic(&[script]), [false]);
    assert_eq!(is_automatic(&[script, (CRONTAB, "@reboot ~/aztec/start")]), [true]);
}

#[test]
fn no_fuzzed_starter_causes_a_panic_or_runs_for_ever() {
    let seed = "User=ann\nA=$A$A\nExecStart=sh -c 'cd ~/aztec; $(dirname $0)/s' # c\n@reboot docker compose -f \"${A}\" \\\n up";
    Fuzz::new("node-starter").seeds([seed.as_bytes().to_vec()]).run(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        calls_in(&[(UNIT, &text), (CRONTAB, &text), ("called /home/ann/aztec/s", &text)]);
    });
}
