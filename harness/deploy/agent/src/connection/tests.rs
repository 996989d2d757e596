//! A connection whose agent stops answering.

use std::io::Write;

use duress_deploy_api::Network;

use super::*;
use crate::protocol::stream::HELLO;

/// A connection, and the agent's end of it. That end has sent its greeting and never reads.
fn connect(call_timeout: Duration) -> (Arc<Line>, Writer) {
    let (ours, mut theirs) = UnixStream::pair().unwrap();
    writeln!(theirs, "{HELLO}").unwrap();
    let wanted = Wanted {
        world: "docker".into(),
        host: "n1".into(),
        place: None,
        network: Network::default(),
        again: None,
        run: None,
        clocks: Whose::default(),
        keeps: false,
        size: Size::default(),
    };
    let line = Line::connect(ours, wanted, false, None, None, Path::new("/"), call_timeout).unwrap();
    (line, Writer::new(theirs, false))
}

/// Makes a call while the agent keeps sending heartbeats, and returns its error.
fn error_despite_heartbeats(ask: Ask) -> Error {
    let (line, agent) = connect(Duration::from_millis(1));
    let (done, result) = mpsc::channel();
    let caller = line.clone();
    thread::spawn(move || done.send(caller.ask::<()>(&ask)));
    for _ in 0..600 {
        // This fails once the controller has closed the connection.
        let _ = agent.send(Kind::Alive, 0, &[]);
        if let Ok(result) = result.recv_timeout(Duration::from_millis(100)) {
            assert_eq!(line.is_there().unwrap_err().kind, ErrorKind::Lost, "the run must end");
            return result.unwrap_err();
        }
    }
    panic!("the call has not returned after a minute");
}

#[test]
fn an_unanswered_call_loses_the_host() {
    let error = error_despite_heartbeats(Ask::Time);
    assert_eq!(error.kind, ErrorKind::Lost);
    assert!(error.words.contains("n1") && error.words.contains("read its clock"), "{}", error.words);
}

#[test]
fn a_call_that_cannot_even_be_sent_loses_the_host() {
    let larger_than_any_socket_buffer = vec![0; 4 << 20];
    let error =
        error_despite_heartbeats(Ask::Put { path: "file".into(), content: Some(larger_than_any_socket_buffer) });
    assert_eq!(error.kind, ErrorKind::Lost);
    assert!(error.words.contains("store a file"), "{}", error.words);
}
