//! The controller's requests, and the supervisor's side of them.

use std::net::{Ipv4Addr, SocketAddrV4};

use duress_deploy_api::flows::{FlowRule, ReplyLoss};
use duress_deploy_api::links::{BurstResult, BurstSpec, Link, LinkCounters, Rule};
use duress_deploy_api::{Error, Host};
use nix::errno::Errno;
use serde::{Deserialize, Serialize};

use crate::network::model::{Model, Phase, Protocol, SocketId};

pub(crate) const SUBSYSTEM: &str = "network";

#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    AddHosts(Vec<Host>),
    Address(Host),
    Renumber(Host),
    ForgetConnections(Host),
    SetRules(Vec<(Link, Rule)>),
    Look(Vec<Link>),
    SetFlows(Vec<(Link, Vec<FlowRule>)>),
    Flows(Link),
    LoseReplies(Host, u32),
    ReplyLoss(Host),
    Burst(Vec<Link>, BurstSpec, Option<u16>),
    Listen(Host),
    Connect(Host, SocketAddrV4),
    Accept(SocketId),
    Write(SocketId),
    Inspect(SocketId),
    Close(SocketId),
}

impl Request {
    fn changes_links(&self) -> bool {
        matches!(self, Request::SetRules(_) | Request::SetFlows(_) | Request::LoseReplies(..) | Request::Renumber(_))
    }
}

/// Untagged, so that the stub can deserialize the one type that it expects.
#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum Reply {
    Done,
    Address(Ipv4Addr),
    Links(Vec<(Rule, LinkCounters)>),
    Flows(Vec<FlowRule>),
    Loss(ReplyLoss),
    Count(usize),
    Results(Vec<BurstResult>),
    Socket(Option<SocketId>),
    Status(SocketStatus),
}

/// The state of a probe's socket.
#[derive(Serialize, Deserialize)]
pub(crate) struct SocketStatus {
    pub(crate) phase: Phase,
    pub(crate) port: u16,
    pub(crate) has_data: bool,
    pub(crate) was_reset: bool,
}

pub(crate) fn serve(model: &mut Model, request: Request) -> Result<Reply, Error> {
    if request.changes_links() {
        model.review_routes();
    }
    let now = model.now;
    let wire = &mut model.wire;
    let ends =
        |links: &mut dyn Iterator<Item = &Link>| links.map(|link| wire.ends(link)).collect::<Result<Vec<_>, _>>();
    Ok(match request {
        Request::AddHosts(names) => {
            names.into_iter().try_for_each(|name| wire.add_host(name))?;
            Reply::Done
        }
        Request::Address(host) => Reply::Address(wire.address(wire.host(&host)?)),
        Request::Renumber(host) => Reply::Address(wire.renumber(wire.host(&host)?)?),
        Request::ForgetConnections(host) => {
            let host = wire.host(&host)?;
            Reply::Count(model.forget_connections(host))
        }
        Request::SetRules(rules) => {
            for (link, (_, rule)) in ends(&mut rules.iter().map(|(link, _)| link))?.into_iter().zip(&rules) {
                wire.link(link).active.change(*rule, now);
            }
            model.reset_open_connections();
            Reply::Done
        }
        Request::SetFlows(rules) => {
            for (link, (_, flows)) in ends(&mut rules.iter().map(|(link, _)| link))?.into_iter().zip(&rules) {
                wire.link(link).set_flows(flows, now);
            }
            model.reset_open_connections();
            Reply::Done
        }
        Request::Look(links) => {
            let links = ends(&mut links.iter())?.into_iter();
            Reply::Links(links.map(|link| (wire.link(link).active.rule, wire.link(link).counters)).collect())
        }
        Request::Flows(link) => {
            Reply::Flows(wire.link(wire.ends(&link)?).flows.iter().map(|active| active.flow).collect())
        }
        Request::LoseReplies(host, share) => {
            wire.reply_loss(wire.host(&host)?).share = share;
            Reply::Done
        }
        Request::ReplyLoss(host) => Reply::Loss(*wire.reply_loss(wire.host(&host)?)),
        Request::Burst(links, spec, port) => {
            let links = ends(&mut links.iter())?;
            Reply::Results(wire.burst(now, &links, spec, port))
        }
        Request::Listen(host) => open(model, &host, |model, id| model.listen(id, 1))?,
        Request::Connect(host, address) => open(model, &host, |model, id| model.connect(id, address.into()))?,
        Request::Accept(id) => Reply::Socket(model.socket(id).map_err(Error::failed)?.accept_queue.pop_front()),
        Request::Write(id) => {
            model.write(id, b"connection probe");
            Reply::Done
        }
        Request::Inspect(id) => {
            let socket = model.socket(id).map_err(Error::failed)?;
            Reply::Status(SocketStatus {
                phase: socket.phase,
                port: socket.local.port(),
                has_data: socket.unread() > 0,
                was_reset: matches!(socket.error, Some(Errno::ECONNRESET | Errno::ECONNREFUSED)),
            })
        }
        Request::Close(id) => {
            model.close(id, true);
            Reply::Done
        }
    })
}

fn open(
    model: &mut Model,
    host: &str,
    start: impl FnOnce(&mut Model, SocketId) -> Result<(), Errno>,
) -> Result<Reply, Error> {
    let id = model.create(model.wire.host(host)?, Protocol::Tcp, false);
    if let Err(error) = start(model, id) {
        model.close(id, true);
        return Err(Error::failed(format!("cannot open a probe socket on {host}: {error}")));
    }
    Ok(Reply::Socket(Some(id)))
}
