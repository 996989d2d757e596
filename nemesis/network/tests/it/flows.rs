//! Tests faults on single ports and connections.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;

use duress_network::{FabricOptions, FlowRule, Link, PROBE_WAIT, Rule, SourcePort};

use crate::faults::connect;
use crate::network::{TIMEOUT, fabric, hosts, prober};
use crate::{ports, transfer};

pub(crate) const TESTS: &[(&str, fn())] = &[
    ("a_cut_port_spares_other_ports", a_cut_port_spares_other_ports),
    ("a_connection_is_reset_at_its_byte_limit", a_connection_is_reset_at_its_byte_limit),
];

fn a_cut_port_spares_other_ports() {
    let hosts = hosts("port", 2);
    let fabric = fabric(&hosts, &FabricOptions::default());
    let links = fabric.links();
    let link = Link { from: ports(&links)[0], to: ports(&links)[1] };
    links.set_flows(&[(link, &[FlowRule { port: Some(7000), rule: Rule::CUT, reset_after: None }])]);
    let address = (hosts[1].address, 7000).into();
    let error = hosts[0].on(|| TcpStream::connect_timeout(&address, PROBE_WAIT)).expect_err("the port is cut");
    assert_eq!(error.kind(), ErrorKind::TimedOut);
    assert_eq!(transfer(&hosts[0], &hosts[1], 7001, 1 << 20), 1 << 20);

    let _bound_by_the_target = hosts[0].udp(7000);
    let senders = hosts.iter().map(|host| host.on(|| SourcePort::open(7000)).unwrap()).collect();
    let prober = prober(&hosts).sending_from(senders).unwrap();
    assert!(!prober.matrix(PROBE_WAIT).reached(0, 1));
    links.set_flows(&[(link, &[])]);
    assert_eq!(prober.matrix(TIMEOUT).compare(&|_, _| false), []);
}

fn a_connection_is_reset_at_its_byte_limit() {
    let hosts = hosts("limit", 2);
    let fabric = fabric(&hosts, &FabricOptions::default());
    let links = fabric.links();
    let link = Link { from: ports(&links)[0], to: ports(&links)[1] };
    // The last two limits fall inside offloaded frames.
    for (port, limit, length) in [(7000, 3, 10), (7001, 4097, 9000), (7002, 20_001, 30_000)] {
        links.set_flows(&[(link, &[FlowRule { reset_after: Some(limit as u64), ..FlowRule::default() }])]);
        let (mut client, mut server) = connect(&hosts, port);
        let sent = (0..length).map(|at| (at % 251) as u8).collect::<Vec<_>>();
        let mut received = Vec::new();
        let at_client = client.write_all(&sent).and_then(|()| client.read_exact(&mut [0])).unwrap_err();
        let at_server = server.read_to_end(&mut received).unwrap_err();
        assert_eq!([at_client.kind(), at_server.kind()], [ErrorKind::ConnectionReset; 2]);
        assert!(received == sent[..limit], "{} of {limit} bytes arrived", received.len());
    }
}
