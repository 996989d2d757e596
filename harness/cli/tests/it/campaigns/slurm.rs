//! Array jobs on slurmctld and two slurmd. Killing a slurmd also kills its tasks, as the failure of a node does.

use duress_testkit::requires;
use serde_json::{Value, json};

use super::{AWKWARD, attempts, isolate_network, program, server, succeed, wrapper};
use crate::shards::{resumed_runs, stale_workspace, stored, totals};
use crate::support::{Running, TIMEOUT, Workspace, assert_matches_schema, eventually, finish, printed};

/// The short timeouts detect a dead node and restart a requeued task within seconds.
const CONFIGURATION: &str = "\
ClusterName=test
SlurmctldHost=localhost(127.0.0.1)
SlurmUser=root
AuthInfo=socket={here}/munge.socket,cred_expire=5
StateSaveLocation={here}/state
SlurmdSpoolDir={here}/spool-%n
SlurmctldPidFile={here}/slurmctld.pid
SlurmdPidFile={here}/slurmd-%n.pid
ProctrackType=proctrack/pgid
TaskPlugin=task/none
MpiDefault=none
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SlurmdParameters=config_overrides
SchedulerParameters=batch_sched_delay=0,sched_interval=1,sched_min_interval=0
SlurmdTimeout=10
MailProg=/bin/true
NodeName=n1 NodeHostname=localhost NodeAddr=127.0.0.1 Port=7001 CPUs=2
NodeName=n2 NodeHostname=localhost NodeAddr=127.0.0.1 Port=7002 CPUs=1
PartitionName=all Nodes=n1,n2 Default=YES
";

/// Starts munged, slurmctld and the slurmd of n1 and n2, and returns them in that order.
fn start_cluster(workspace: &Workspace) -> Vec<Running> {
    isolate_network();
    let here = workspace.path("").display().to_string();
    workspace.write("slurm.conf", &CONFIGURATION.replace("{here}", &here));
    succeed(program("mungekey").args(["--create", "--keyfile"]).arg(workspace.path("munge.key")));
    let files = "key-file=munge.key socket=munge.socket pid-file=munge.pid seed-file=munge.seed".split(' ');
    let files: String = files.map(|option| format!(" --{}", option.replace('=', &format!("={here}/")))).collect();
    let mut servers = vec![server(workspace, "munged", &format!("munged --foreground --force{files}"))];
    eventually(TIMEOUT, || (workspace.path("munge.socket").exists(), workspace.read("munged.log")), |seen| seen.0);
    servers.push(server(workspace, "slurmctld", "slurmctld -D"));
    servers.extend(["n1", "n2"].map(|node| server(workspace, node, &format!("slurmd -D -N {node}"))));
    let idle_nodes = || {
        let mut sinfo = program("sinfo");
        sinfo.args(["--noheader", "--format=%D %t"]).env("SLURM_CONF", workspace.path("slurm.conf"));
        (printed(&finish(sinfo)), workspace.read("slurmctld.log"), workspace.read("n1.log"))
    };
    eventually(TIMEOUT, idle_nodes, |seen| seen.0 == "2 idle\n");
    servers
}

#[track_caller]
fn campaign(workspace: &Workspace, subcommand: &str, rest: &str, code: i32) -> Value {
    let mut command = workspace.command(&format!("campaign {subcommand} --json --engine slurm {rest}"));
    command.env("SLURM_CONF", workspace.path("slurm.conf"));
    let output = finish(command);
    assert_eq!(output.status.code(), Some(code), "{}\n{}", printed(&output), workspace.read("slurmctld.log"));
    let json = serde_json::from_slice(if output.stdout.is_empty() { &output.stderr } else { &output.stdout }).unwrap();
    assert_matches_schema(&json);
    json
}

#[requires("root", "userns", "ip", "slurmctld", "slurmd", "sbatch", "munged")]
#[test]
fn twenty_shards_survive_a_killed_slurmd_as_root() {
    let workspace = stale_workspace();
    let mut servers = start_cluster(&workspace);
    // On n2, the shard is stopped at its first checkpoint, so it is still in the middle of its seeds when n2 dies.
    // Until then it runs in short slices, or it could finish between two looks at its file.
    let program = wrapper(
        &workspace,
        r#"[ "$SLURMD_NODENAME" = n2 ] || exec "$duress" "$@"
"$duress" "$@" &
for _ in $(seq 2000); do
    kill -CONT $!; sleep 0.01; kill -STOP $!; sleep 0.1
    grep -qs '"runs":[1-9]' ./*/shards/"shard-${shard%/*}-of-20.json" && break
done
echo "${shard%/*}" >stopped
wait"#,
    );
    let hunt = "hunt stale.yaml --seed 5 --runs 2000 --keep-going --shrink 0s --no-report";
    let submit = format!("{AWKWARD} --shards 20 --program {program} -- {hunt}");
    campaign(&workspace, "submit", &submit, 0);
    let victim = eventually(TIMEOUT, || workspace.read("stopped"), |index| index.ends_with('\n')).trim().to_owned();
    drop(servers.pop());
    let checkpoint = stored(&workspace, &format!("{AWKWARD}/shards/shard-{victim}-of-20.json"));
    let saved = checkpoint["result"]["hunt"]["runs"].as_u64().unwrap();
    assert!((1..100).contains(&saved), "the shard was not stopped halfway: {saved} runs");
    assert!(campaign(&workspace, "submit", &submit, 255).to_string().contains("still active"));

    let merged = campaign(&workspace, "collect", &format!("{AWKWARD} --wait 4m"), 1);
    assert_eq!((&merged["missing"], &merged["unfinished"]), (&json!([]), &json!([])));
    assert_eq!(totals(&merged["hunt"]), totals(&workspace.json(hunt, 1)));
    let log = workspace.read(&format!("{AWKWARD}/logs/shard-{victim}-of-20.log"));
    assert_eq!((log.contains("Attempt 2 on n1"), resumed_runs(&log)), (true, Some(saved)), "{log}");
    // Shards with findings ran once.
    assert_eq!((attempts(&workspace, &format!("{victim}/20")), workspace.read("attempts").lines().count()), (2, 21));
    assert_eq!(campaign(&workspace, "status", AWKWARD, 0)["status"]["finished"], 20);
}

#[requires("root", "userns", "ip", "slurmctld", "slurmd", "sbatch", "munged")]
#[test]
fn retries_are_bounded_and_a_cancelled_campaign_resumes_as_root() {
    let workspace = Workspace::new();
    let _servers = start_cluster(&workspace);
    let program = wrapper(
        &workspace,
        r#"[ -e repaired ] || case $shard in
    1/5) exit 254 ;;
    2/5) [ -n "$SLURM_RESTART_COUNT" ] || kill -KILL $$ ;;
    3/5) exec "$duress" "$@" --also nothing ;;
    4/5) sleep 300 ;;
esac
exec "$duress" "$@""#,
    );
    let submit = format!("c --shards 5 --retries 1 --program {program} -- hunt --target quorum --runs 5 --no-report");
    campaign(&workspace, "submit", &submit, 0);
    let status = || campaign(&workspace, "status", "c", 0)["status"].take();
    let expected = json!({ "finished": 2, "running": 1, "waiting": 0, "stopped": [1, 3], "results": 2, "failed": 0 });
    let ends = || [1, 2].map(|index| workspace.read(&format!("c/logs/shard-{index}-of-5.log")).matches("Exit").count());
    eventually(TIMEOUT, ends, |ends| *ends == [2, 2]);
    eventually(TIMEOUT, status, |status| *status == expected);
    assert_eq!(campaign(&workspace, "collect", "c", 2)["missing"], json!([1, 3, 4]));
    campaign(&workspace, "cancel", "c", 0);
    campaign(&workspace, "collect", "c --wait 2m", 2);
    assert_eq!(status()["stopped"], json!([1, 3, 4]));
    assert_eq!([1, 2, 3, 4, 5].map(|index| attempts(&workspace, &format!("{index}/5"))), [2, 2, 1, 1, 1]);

    // The second job reuses the seed that the first one drew, or its shards would not match.
    workspace.write("repaired", "");
    campaign(&workspace, "submit", &submit.replace("--runs 5", "--runs 6"), 255);
    campaign(&workspace, "submit", &submit, 0);
    assert_eq!(campaign(&workspace, "collect", "c --wait 2m", 0)["hunt"]["clean"], 5);
}

#[requires("root", "userns", "ip", "slurmctld", "slurmd", "sbatch", "munged")]
#[test]
fn options_beat_variables_and_only_confirmed_results_count_as_root() {
    let workspace = Workspace::new();
    let _servers = start_cluster(&workspace);
    // The node adds the options in a file of its own, which the submitting machine cannot see.
    let program =
        wrapper(&workspace, r#"echo "$SLURM_JOB_ACCOUNT $SLURM_JOB_NAME" >job; exec "$duress" "$@" $(cat local)"#);
    workspace.write("local", "");
    let submit = format!("c --shards 1 --program {program} --sbatch-option=--account=lab -- hunt s.yaml --runs 2");
    let run = |line: String, variables: &[(&str, &str)], code| {
        let mut command = workspace.command(&format!("campaign {line}"));
        command.env("SLURM_CONF", workspace.path("slurm.conf")).envs(variables.iter().copied());
        let output = finish(command);
        assert_eq!(output.status.code(), Some(code), "{line}: {}", printed(&output));
        printed(&output)
    };
    let submit = || format!("submit --engine slurm {submit}");
    assert!(run(submit(), &[("SBATCH_CLUSTERS", "other")], 255).contains("SLURM_CLUSTERS"));
    run(submit(), &[("SBATCH_ACCOUNT", "default"), ("SBATCH_JOB_NAME", "mine"), ("SBATCH_ARRAY_INX", "7")], 0);

    // The first query reaches the real squeue with an empty configuration.
    let path = std::env::var("PATH").unwrap();
    let flaky =
        format!("#!/bin/sh\n[ -e failed ] || {{ : >failed; SLURM_CONF=failed; }}\nPATH='{path}' exec squeue \"$@\"\n");
    workspace.write("squeue", &flaky);
    std::fs::set_permissions(workspace.path("squeue"), std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    let collect = || "collect c --wait 2m".to_owned();
    let collected = run(collect(), &[("PATH", workspace.path("").to_str().unwrap())], 0);
    assert!(collected.contains("warning: squeue failed"), "{collected}");
    assert!(workspace.read("job").starts_with("lab duress-"), "{}", workspace.read("job"));

    workspace.write("local", "--set target.read_quorum=1");
    run(submit(), &[], 0);
    assert!(run(collect(), &[], 2).contains("shard 1 of 1 is unfinished"));
    workspace.write("s.yaml", &workspace.read("s.yaml").replace("read_quorum: 2", "read_quorum: 1"));
    assert!(run(submit(), &[], 255).contains("the hash of the scenario"));
}
