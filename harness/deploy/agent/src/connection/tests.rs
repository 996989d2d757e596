//! A connection whose agent stops answering.

use std::io::Write;

use duress_deploy_api::Network;

use super::*;
use crate::protocol::stream::HELLO;

/// A connection, and the agent's end of it. That end has sent its greeting and never reads.
fn connect(call_timeout: Duration) -> (Arc<AgentConnection>, MessageWriter) {
    let (ours, mut theirs) = UnixStream::pair().unwrap();
    writeln!(theirs, "{HELLO}").unwrap();
    let launch = LaunchRequest {
        backend: "docker".into(),
        host: "n1".into(),
        location: None,
        network: Network::default(),
        reconnect_to: None,
        run: None,
        clocks: ClockScope::default(),
        persistent_disk: false,
        size: HostSize::default(),
        container: None,
    };
    let connection = AgentConnection::connect(ours, launch, false, None, None, Path::new("/"), call_timeout).unwrap();
    (connection, MessageWriter::new(theirs, false))
}

/// Makes a call while the agent keeps sending heartbeats, and returns its error.
fn error_despite_heartbeats(request: AgentRequest) -> Error {
    let (connection, agent) = connect(Duration::from_millis(1));
    let (done, result) = mpsc::channel();
    let caller = connection.clone();
    thread::spawn(move || done.send(caller.call::<()>(&request)));
    for _ in 0..600 {
        // This fails once the controller has closed the connection.
        let _ = agent.send(MessageKind::Heartbeat, 0, &[]);
        if let Ok(result) = result.recv_timeout(Duration::from_millis(100)) {
            assert_eq!(connection.check_alive().unwrap_err().kind, ErrorKind::Lost, "the run must end");
            return result.unwrap_err();
        }
    }
    panic!("the call has not returned after a minute");
}

#[test]
fn an_unanswered_call_loses_the_host() {
    let error = error_despite_heartbeats(AgentRequest::Time);
    assert_eq!(error.kind, ErrorKind::Lost);
    assert!(error.words.contains("n1") && error.words.contains("read its clock"), "{}", error.words);
}

#[test]
fn a_call_that_cannot_even_be_sent_loses_the_host() {
    let larger_than_any_socket_buffer = vec![0; 4 << 20];
    let error = error_despite_heartbeats(AgentRequest::Put {
        path: "file".into(),
        content: Some(larger_than_any_socket_buffer),
    });
    assert_eq!(error.kind, ErrorKind::Lost);
    assert!(error.words.contains("store a file"), "{}", error.words);
}
