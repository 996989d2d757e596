//! Tests every fault on real links, and the packet capture.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_network::{
    ALL, BurstResult, BurstSpec, DelayDistribution, Delivery, DropCause, FabricLinks, FabricOptions, FrameAction,
    FrameInfo, Link, LinkCounters, PortId, Rule, decide,
};

use crate::network::{Host, TIMEOUT, fabric, hosts, prober};
use crate::{ports, transfer, wait_for};

pub(crate) const TESTS: &[(&str, fn())] = &[
    ("frames_follow_the_seeded_decisions", frames_follow_the_seeded_decisions),
    ("frames_arrive_twice", frames_arrive_twice),
    ("frames_are_overtaken", frames_are_overtaken),
    ("damage_is_noticed_by_the_kernel_or_not", damage_is_noticed_by_the_kernel_or_not),
    ("large_frames_can_be_damaged_unnoticed", large_frames_can_be_damaged_unnoticed),
    ("delays_vary", delays_vary),
    ("a_rate_is_kept", a_rate_is_kept),
    ("large_packets_vanish", large_packets_vanish),
    ("both_ends_of_a_connection_are_reset", both_ends_of_a_connection_are_reset),
    ("a_new_connection_is_refused_by_a_reset", a_new_connection_is_refused_by_a_reset),
    ("a_link_flaps", a_link_flaps),
    ("tcp_survives_a_rough_link", tcp_survives_a_rough_link),
];

pub(crate) const TSHARK_TEST: (&str, fn()) = ("a_capture_is_read_by_tshark", a_capture_is_read_by_tshark);

const BURST: BurstSpec = BurstSpec { count: 400, size: 100, every: Duration::ZERO, wait: Duration::from_millis(200) };

/// Sends a probe burst between two new hosts under `rule`. Returns the result and the link's counters.
fn burst(name: &str, rule: Rule, spec: &BurstSpec) -> (BurstResult, duress_network::LinkCounters) {
    let hosts = hosts(name, 2);
    let fabric = fabric(&hosts, &FabricOptions::default());
    let links = fabric.links();
    let port = ports(&links);
    links.set(port[0], port[1], rule);
    let found = prober(&hosts).send_burst(&[(0, 1)], spec).remove(0);
    (found, settled(|| links.counters(port[0], port[1])))
}

/// Waits until the counters stop changing. They are updated in batches, after delivery.
fn settled(count: impl Fn() -> LinkCounters) -> LinkCounters {
    let mut last = count();
    loop {
        std::thread::sleep(Duration::from_millis(20));
        match count() {
            now if now == last => return now,
            now => last = now,
        }
    }
}

/// The numbers of those of the first `frames` frames on link 0 → 1 whose action satisfies `wanted`.
fn frames_where(rule: &Rule, frames: u32, wanted: impl Fn(FrameAction) -> bool) -> Vec<u32> {
    let link = Link { from: PortId::new(0), to: PortId::new(1) };
    let action = |number: u32| decide(rule, Seed(1), link, &FrameInfo::small(u64::from(number)));
    (0..frames).filter(|number| wanted(action(*number))).collect()
}

/// The seed predicts the outcome of each of 20,000 frames.
fn frames_follow_the_seeded_decisions() {
    let rule = Rule { loss: 30_000, duplicate: 20_000, corrupt: 10_000, ..Rule::OPEN };
    let (found, counters) = burst("fate", rule, &BurstSpec { count: 20_000, ..BURST });
    let delivered = |verdict| match verdict {
        FrameAction::Deliver(delivery) => Some(delivery),
        _ => None,
    };
    let count = |wanted: &dyn Fn(Delivery) -> bool| {
        frames_where(&rule, found.sent, |v| delivered(v).is_some_and(wanted)).len() as u64
    };
    let lost = frames_where(&rule, found.sent, |v| v == FrameAction::Drop(DropCause::Loss));
    let damaged = count(&|delivery| delivery.flip.is_some());
    assert_eq!((counters.lost, counters.corrupted), (lost.len() as u64, damaged));
    assert_eq!(counters.duplicated, count(&|delivery| delivery.twice));
    assert!(counters.lost > 400 && damaged > 100 && counters.duplicated > 200, "{counters:?}");
    let missing = frames_where(&rule, found.sent, |v| delivered(v).is_none_or(|delivery| delivery.flip.is_some()));
    let silent: Vec<u32> = (0..found.sent).filter(|n| found.latencies[*n as usize].is_none()).collect();
    assert!(silent == missing, "{} lost or corrupted, expected {}", silent.len(), missing.len());
    assert_eq!(u64::from(found.copies), count(&|delivery| delivery.twice && delivery.flip.is_none()));
}

fn frames_arrive_twice() {
    let (found, counters) = burst("twice", Rule { duplicate: ALL, ..Rule::OPEN }, &BURST);
    assert_eq!((found.arrived(), counters.duplicated, counters.frames), (400, 400, 800));
    // The burst may end before the last duplicates arrive.
    assert!(found.copies >= 300, "{found:?}");
}

fn frames_are_overtaken() {
    let rule = Rule { reorder: ALL / 10, reorder_by: Duration::from_millis(5), ..Rule::OPEN };
    let spec = BurstSpec { every: Duration::from_micros(50), ..BURST };
    let (found, counters) = burst("overtake", rule, &spec);
    assert_eq!(found.arrived(), 400, "none is lost");
    let expected = frames_where(&rule, 400, |v| matches!(v, FrameAction::Deliver(d) if d.reordered)).len() as u64;
    assert_eq!(counters.reordered, expected);
    // The last frames may have no successor to overtake them.
    assert!(found.overtaken > 0 && u64::from(found.overtaken) <= expected, "{} of {expected}", found.overtaken);
}

fn damage_is_noticed_by_the_kernel_or_not() {
    let (found, counters) = burst("noticed", Rule { corrupt: ALL / 4, ..Rule::OPEN }, &BURST);
    assert_eq!((u64::from(found.arrived()) + counters.corrupted, found.damaged), (400, 0));
    let (found, counters) = burst("unnoticed", Rule { corrupt_unnoticed: ALL / 4, ..Rule::OPEN }, &BURST);
    assert_eq!(u64::from(found.damaged), counters.corrupted);
    assert_eq!(found.arrived() + found.damaged, 400);
    assert!(found.damaged > 50, "{found:?}");
}

/// TCP delivers all bytes, some of them corrupt, even with checksum and segmentation offload.
fn large_frames_can_be_damaged_unnoticed() {
    const TOTAL: usize = 4 << 20;
    let hosts = hosts("damage", 2);
    let fabric = fabric(&hosts, &FabricOptions::default());
    let links = fabric.links();
    let port = ports(&links);
    links.set(port[0], port[1], Rule { corrupt_unnoticed: ALL / 2, ..Rule::OPEN });
    let (mut client, mut server) = connect(&hosts, 7000);
    let wrong = std::thread::scope(|scope| {
        let receiver = scope.spawn(move || {
            let mut received = vec![0xff; TOTAL];
            server.read_exact(&mut received).expect("all bytes arrive");
            received.iter().map(|byte| byte.count_ones()).sum::<u32>()
        });
        client.write_all(&vec![0; TOTAL]).expect("the server reads");
        receiver.join().expect("all bytes have arrived")
    });
    let corrupted = links.counters(port[0], port[1]).corrupted;
    println!("    {wrong} bits of {TOTAL} bytes are wrong, in {corrupted} frames");
    // A corrupted retransmission may be discarded as a duplicate.
    assert!(wrong > 5 && u64::from(wrong) <= corrupted, "{wrong} wrong bits in {corrupted} frames");
}

fn delays_vary() {
    let delay = Duration::from_millis(20);
    let jitter = Duration::from_millis(5);
    let (found, _) = burst("vary", Rule { delay, jitter, shape: DelayDistribution::Uniform, ..Rule::OPEN }, &BURST);
    assert_eq!(found.arrived(), 400);
    let [min, median, max] = [0.0, 0.5, 1.0].map(|share| found.latency(share).expect("the frames have arrived"));
    assert!(min >= delay - jitter && min < delay && median > delay - jitter / 2, "{min:?}, {median:?}");
    assert!(max > delay + jitter / 2, "{max:?}");
}

fn a_rate_is_kept() {
    // 100 frames of 1042 bytes at 10 Mbit/s take 83 ms; the queue holds 64 KiB or a tenth of a second.
    let rule = Rule { rate: Some(10_000_000), ..Rule::OPEN };
    let spec = BurstSpec { count: 100, size: 1000, ..BURST };
    let (found, counters) = burst("rate", rule, &spec);
    assert_eq!((found.arrived(), counters.shaped, counters.tail_dropped), (100, 100, 0));
    let min = Duration::from_nanos(99 * 1042 * 800);
    assert!(found.took + Duration::from_millis(1) >= min, "{:?}, not {min:?}", found.took);
    let (found, counters) = burst("tail", rule, &BurstSpec { count: 400, ..spec });
    assert!(counters.tail_dropped > 100 && counters.tail_dropped + counters.frames == 400, "{counters:?}");
    assert!((100..300).contains(&found.arrived()), "{}", found.arrived());
}

fn large_packets_vanish() {
    let rule = Rule { black_hole: Some(500), ..Rule::OPEN };
    // UDP and IP add 28 bytes.
    let (found, counters) = burst("small", rule, &BurstSpec { count: 20, size: 472, ..BURST });
    assert_eq!((found.arrived(), counters.black_holed), (20, 0));
    let (found, counters) = burst("large", rule, &BurstSpec { count: 20, size: 473, ..BURST });
    assert_eq!((found.arrived(), counters.black_holed), (0, 20));
}

/// A connection from the first host to the second.
pub(crate) fn connect(hosts: &[Host], port: u16) -> (TcpStream, TcpStream) {
    let listener = hosts[1].listen(port);
    let client = hosts[0].on(|| TcpStream::connect((hosts[1].address, port))).expect("the server listens");
    let (server, _) = listener.accept().expect("the client has connected");
    for stream in [&client, &server] {
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout above zero is fine");
        stream.set_nodelay(true).expect("set the socket option");
    }
    (client, server)
}

fn reset_both_ways(links: &FabricLinks, port: &[PortId]) {
    let reset = Rule { reset: true, ..Rule::OPEN };
    let both = [(0, 1), (1, 0)].map(|(from, to)| (Link { from: port[from], to: port[to] }, reset));
    links.set_many(&both);
}

fn both_ends_of_a_connection_are_reset() {
    let hosts = hosts("reset", 2);
    let fabric = fabric(&hosts, &FabricOptions::default());
    let links = fabric.links();
    let port = ports(&links);
    let mut buffer = [0; 16];
    // Reset an unused connection, one after a short message, and one after a long stream. None sends again.
    for (number, before) in [0, 5, 300_000].into_iter().enumerate() {
        let (mut client, mut server) = connect(&hosts, 7000 + number as u16);
        for _ in 0..before / 1000 + usize::from(before > 0) {
            client.write_all(&vec![1; before.min(1000)]).expect("the link is open");
            server.read_exact(&mut vec![0; before.min(1000)]).expect("the link is open");
        }
        reset_both_ways(&links, &port);
        for (end, stream) in [("near", &mut client), ("far", &mut server)] {
            let error = stream.read(&mut buffer).expect_err("the connection is gone");
            assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{end}, after {before} bytes: {error}");
        }
        links.heal_all();
        let (mut client, mut server) = connect(&hosts, 7100 + number as u16);
        client.write_all(b"whole").expect("the link is healed");
        server.read_exact(&mut buffer[..5]).expect("the link is healed");
    }
    let resets: u64 = links.all().map(|link| links.counters(link.from, link.to).reset).sum();
    assert_eq!(resets, 3, "closed connections do not count");
    assert!(!prober(&hosts).matrix(TIMEOUT).compare(&|_, _| false).iter().any(|_| true), "UDP is left alone");
}

fn a_new_connection_is_refused_by_a_reset() {
    let hosts = hosts("refuse", 2);
    let fabric = fabric(&hosts, &FabricOptions::default());
    let links = fabric.links();
    let port = ports(&links);
    let _listener = hosts[1].listen(7000);
    links.set(port[0], port[1], Rule { reset: true, ..Rule::OPEN });
    let error = hosts[0].on(|| TcpStream::connect((hosts[1].address, 7000))).expect_err("nothing passes");
    assert_eq!(error.kind(), ErrorKind::ConnectionRefused, "{error}");
}

fn a_link_flaps() {
    let every = Duration::from_millis(20);
    let spec = BurstSpec { count: 100, every: Duration::from_millis(1), ..BURST };
    let (found, counters) = burst("flap", Rule { flap: Some(every), ..Rule::OPEN }, &spec);
    let turns = found.latencies.windows(2).filter(|pair| pair[0].is_some() != pair[1].is_some()).count();
    assert!((2..=6).contains(&turns), "{turns} turns in 100 ms: {found:?}");
    assert_eq!(counters.flapped + u64::from(found.arrived()), 100);
    assert!((20..80).contains(&counters.flapped), "{counters:?}");
}

fn tcp_survives_a_rough_link() {
    const TOTAL: usize = 4 << 20;
    let hosts = hosts("rough", 2);
    let fabric = fabric(&hosts, &FabricOptions::default());
    let links = fabric.links();
    let port = ports(&links);
    let rough = Rule {
        delay: Duration::from_millis(1),
        jitter: Duration::from_micros(300),
        shape: DelayDistribution::Normal,
        loss: 10_000,
        duplicate: 200_000,
        corrupt: 100_000,
        reorder: 50_000,
        reorder_by: Duration::from_millis(1),
        ..Rule::OPEN
    };
    let both = [(0, 1), (1, 0)].map(|(from, to)| (Link { from: port[from], to: port[to] }, rough));
    links.set_many(&both);
    assert_eq!(transfer(&hosts[0], &hosts[1], 6000, TOTAL), TOTAL);
    let counters = links.counters(port[0], port[1]);
    println!("    {counters:?}");
    assert!(counters.duplicated > 0 && counters.delayed > 0);
}

fn a_capture_is_read_by_tshark() {
    let directory = tempfile::tempdir().expect("create a temporary directory");
    let path = directory.path().join("run.pcapng");
    let hosts = hosts("capture", 2);
    let fabric = fabric(&hosts, &FabricOptions { capture: Some(path.clone()), ..FabricOptions::default() });
    let links = fabric.links();
    let port = ports(&links);
    let prober = prober(&hosts);
    let burst = |rule: Rule| {
        links.set(port[0], port[1], rule);
        prober.send_burst(&[(0, 1)], &BurstSpec { count: 10, wait: Duration::from_millis(50), ..BURST })
    };
    burst(Rule::OPEN);
    links.note("fault 1 starts: loss");
    burst(Rule { loss: ALL, ..Rule::OPEN });
    burst(Rule { corrupt: ALL, duplicate: ALL, ..Rule::delayed(Duration::from_millis(2)) });
    links.note("fault 1 ends");
    links.heal_all();
    links.set(port[0], port[1], Rule { reset: true, ..Rule::OPEN });
    let _listener = hosts[1].listen(7000);
    assert!(hosts[0].on(|| TcpStream::connect((hosts[1].address, 7000))).is_err());
    wait_for(&links, port[0], port[1], |counters| counters.reset == 1);
    fabric.stop();
    let captured = links.captured().expect("there is a capture");
    assert_eq!((captured.frames, captured.missed), (32, 0));

    let fields = ["frame.interface_name", "udp.dstport", "tcp.flags.reset", "frame.comment"];
    let mut reader = Command::new("tshark");
    reader.arg("-r").arg(&path).args(["-T", "fields", "-E", "separator=|"]);
    for field in fields {
        reader.args(["-e", field]);
    }
    let output = reader.output().expect("tshark is installed");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).expect("it writes UTF-8");
    let lines = |wanted: &str| text.lines().filter(|line| *line == wanted).count();
    for (wanted, count) in [
        ("capture0|9471||", 10),
        ("capture0|9471||dropped: loss", 10),
        ("capture0|9471||delayed by 2ms, duplicated, corrupted, checksum invalid", 10),
        ("capture0||0|dropped: connection reset", 1),
        ("capture0||1|forged: reset", 1),
        ("faults|||fault 1 starts: loss", 1),
        ("faults|||capture0 -> capture1: loss of 100%", 1),
        ("faults|||capture0 -> capture1: open", 1),
        ("faults|||fault 1 ends", 1),
        ("faults|||end of capture: 32 frames captured, 0 missed", 1),
    ] {
        assert_eq!(lines(wanted), count, "{wanted}\n{text}");
    }
}
