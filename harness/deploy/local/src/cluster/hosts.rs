//! Creates and enters the hosts' network namespaces, and connects them to the switch.

use std::fs::File;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::panic::resume_unwind;
use std::sync::Arc;
use std::thread;

use duress_deploy_api::HostSpec;
use nix::sched::{CloneFlags, setns, unshare};
use parking_lot::Mutex;

use crate::netlink::{FIRST_INDEX, Mac, NetlinkBatch, VethEnd};
use crate::{DeployError, advice};

/// The limit follows from the addresses: a host starts at 10.86.0.(index + 1), and renumbering increments the third
/// octet.
const MAX_HOSTS: usize = 250;
/// The longest label of a domain name (RFC 1035, section 2.3.4).
const MAX_NAME_LENGTH: usize = 63;
/// The interface of every host.
pub(super) const INTERFACE: &str = "eth0";
/// The interface's index in the host's namespace.
const INTERFACE_INDEX: u32 = FIRST_INDEX;
/// The prefix length that puts hosts and proxies on one Ethernet segment.
const PREFIX: u8 = 15;

/// A handle on a host's network namespace.
#[derive(Clone, Debug)]
pub struct HostNamespace {
    host: Arc<str>,
    /// `None` for this process's own namespace.
    descriptor: Option<Arc<OwnedFd>>,
}

impl HostNamespace {
    /// A handle for a host that shares this process's network namespace.
    pub(super) fn current(host: &str) -> HostNamespace {
        HostNamespace { host: host.into(), descriptor: None }
    }

    /// The namespace, unless this program is in it.
    pub(super) fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        self.descriptor.as_deref().map(OwnedFd::as_fd)
    }

    /// Permanently moves the calling thread into the namespace. Other threads are unaffected.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub fn enter(&self) -> Result<(), DeployError> {
        let Some(descriptor) = &self.descriptor else { return Ok(()) };
        setns(descriptor, CloneFlags::CLONE_NEWNET).map_err(|e| {
            DeployError::kernel(format!("enter the network namespace of {}", self.host), e).advise(advice::inside(e))
        })
    }
}

impl HostNamespace {
    /// Runs a closure on a thread of its own in the host.
    pub(crate) fn run<R: Send>(&self, f: impl FnOnce() -> R + Send) -> Result<R, DeployError> {
        thread::scope(|scope| {
            let body = || {
                self.enter()?;
                Ok(f())
            };
            thread::Builder::new()
                .name(format!("on {}", self.host))
                .spawn_scoped(scope, body)
                .map_err(|e| DeployError::kernel("start a thread", e))?
                .join()
                .unwrap_or_else(|panic| resume_unwind(panic))
        })
    }
}

/// A host that is up.
#[derive(Debug)]
pub(super) struct NamespaceHost {
    pub(super) name: String,
    address: Mutex<Ipv4Addr>,
    /// The proxy's own address, if this is the proxy of a remote host.
    proxy_address: Option<Ipv4Addr>,
    pub(super) mac: Mac,
    /// The switch's end of its veth pair, in the sandbox's network namespace.
    pub(super) port: String,
    pub(super) namespace: HostNamespace,
}

impl NamespaceHost {
    /// The host's address on the fabric.
    pub(super) fn address(&self) -> Ipv4Addr {
        *self.address.lock()
    }

    /// The address at which sockets in its namespace are reached.
    pub(super) fn probe_address(&self) -> Ipv4Addr {
        self.proxy_address.unwrap_or_else(|| self.address())
    }
}

/// Moves the host at `index` to its next address.
pub(super) fn renumber(hosts: &[NamespaceHost], index: usize) -> Result<Ipv4Addr, DeployError> {
    let host = &hosts[index];
    let old = host.address();
    let [a, b, moves, own] = old.octets();
    let moves = moves.checked_add(1).ok_or_else(|| {
        DeployError::Hosts(format!("{} has used all of its {} addresses", host.name, u16::from(moves) + 1))
    })?;
    let new = Ipv4Addr::new(a, b, moves, own);
    let others = || hosts.iter().enumerate().filter(|(other, _)| *other != index).map(|(_, other)| other);
    if host.proxy_address.is_none() {
        let neighbours: Vec<_> = others().map(|other| (other.address(), other.mac)).collect();
        super::run_in(host, || readdress(old, new, neighbours))??;
    }
    others().try_for_each(|other| super::run_in(other, || add_arp_entry(index, new))?)?;
    *host.address.lock() = new;
    Ok(new)
}

/// Changes the address in the calling thread's network namespace. Removing the old address flushes the ARP entries, so
/// they are added again.
pub(super) fn readdress(old: Ipv4Addr, new: Ipv4Addr, neighbours: Vec<(Ipv4Addr, Mac)>) -> Result<(), DeployError> {
    let mut batch = NetlinkBatch::default();
    batch.remove_address(INTERFACE_INDEX, old, PREFIX);
    batch.add_address(INTERFACE_INDEX, new, PREFIX);
    batch.add_group_routes(INTERFACE_INDEX);
    neighbours.iter().for_each(|(address, mac)| batch.add_neighbour(INTERFACE_INDEX, *address, *mac));
    batch.send()
}

/// Adds a static ARP entry for a host in the calling thread's network namespace.
pub(super) fn add_arp_entry(index: usize, address: Ipv4Addr) -> Result<(), DeployError> {
    let mut batch = NetlinkBatch::default();
    batch.add_neighbour(INTERFACE_INDEX, address, mac(index, 0));
    batch.send()
}

/// Creates all hosts, in order. A remote host gets a proxy: a port on the fabric with its own address, which sends and
/// receives probes.
pub(super) fn create_all(specs: &[HostSpec], is_remote: &[bool]) -> Result<Vec<NamespaceHost>, DeployError> {
    check(specs)?;
    let switch = own_namespace().map_err(|e| DeployError::kernel("open the sandbox's network namespace", e))?;
    // One after the other: the kernel does the work under one lock (rtnl) anyway.
    let hosts = specs
        .iter()
        .enumerate()
        .map(|(index, spec)| create(&spec.name, index, is_remote, is_remote[index], &switch))
        .collect::<Result<Vec<_>, _>>()?;
    let mut batch = NetlinkBatch::default();
    (0..hosts.len()).for_each(|index| batch.link_up(port_index(index)));
    batch.send()?;
    Ok(hosts)
}

/// Creates a single host whose fabric is on another machine.
pub(super) fn create_one(name: &str, index: usize, is_remote: &[bool]) -> Result<NamespaceHost, DeployError> {
    let switch = own_namespace().map_err(|e| DeployError::kernel("open the sandbox's network namespace", e))?;
    let host = create(name, index, is_remote, false, &switch)?;
    let mut batch = NetlinkBatch::default();
    batch.link_up(port_index(index));
    batch.send()?;
    Ok(host)
}

fn check(specs: &[HostSpec]) -> Result<(), DeployError> {
    if specs.len() > MAX_HOSTS {
        return Err(DeployError::Hosts(format!("{} hosts exceed the limit of {MAX_HOSTS}", specs.len())));
    }
    for (index, HostSpec { name, .. }) in specs.iter().enumerate() {
        let legal = name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
        if name.is_empty() || name.len() > MAX_NAME_LENGTH || !legal {
            return Err(DeployError::Hosts(format!(
                "invalid host name {name:?}: use 1 to {MAX_NAME_LENGTH} letters, digits and hyphens"
            )));
        }
        if specs[..index].iter().any(|other| other.name == *name) {
            return Err(DeployError::Hosts(format!("duplicate host name {name:?}")));
        }
    }
    Ok(())
}

pub(super) fn address(index: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 86, 0, index as u8 + 1)
}

/// The address prefix of proxies.
const PROXY_PREFIX: [u8; 2] = [10, 87];

fn proxy_address(index: usize) -> Ipv4Addr {
    Ipv4Addr::new(PROXY_PREFIX[0], PROXY_PREFIX[1], 0, index as u8 + 1)
}

/// Whether an address belongs to a proxy. Frames sent to it are not tunnelled.
pub fn is_proxy_address(address: Ipv4Addr) -> bool {
    address.octets()[..3] == proxy_address(0).octets()[..3]
}

/// A locally administered MAC address. `side` is 0 for the host's end and 1 for the switch's.
pub(super) fn mac(index: usize, side: u8) -> Mac {
    [0x02, 0x64, 0x75, 0x72, side, index as u8 + 1]
}

/// The index of the switch's end in the sandbox's namespace.
fn port_index(index: usize) -> u32 {
    FIRST_INDEX + index as u32
}

fn create(
    name: &str,
    index: usize,
    is_remote: &[bool],
    is_proxy: bool,
    switch: &File,
) -> Result<NamespaceHost, DeployError> {
    let port = format!("p{index}");
    // `unshare` moves the calling thread into the new namespace, so use a temporary thread.
    let descriptor = thread::scope(|scope| {
        thread::Builder::new()
            .name(format!("create {name}"))
            .spawn_scoped(scope, || {
                unshare(CloneFlags::CLONE_NEWNET).map_err(|e| {
                    DeployError::kernel(format!("create a network namespace for {name}"), e)
                        .advise(advice::user_namespace(e))
                })?;
                let own = own_namespace()
                    .map_err(|e| DeployError::kernel(format!("open the network namespace of {name}"), e))?;
                configure_namespace(&port, index, is_remote, is_proxy, switch)?;
                Ok::<_, DeployError>(OwnedFd::from(own))
            })
            .map_err(|e| DeployError::kernel("start a thread", e))?
            .join()
            .unwrap_or_else(|panic| resume_unwind(panic))
    })?;
    Ok(NamespaceHost {
        name: name.into(),
        address: Mutex::new(address(index)),
        proxy_address: is_proxy.then(|| proxy_address(index)),
        mac: mac(index, 0),
        port,
        namespace: HostNamespace { host: name.into(), descriptor: Some(Arc::new(descriptor)) },
    })
}

/// Sets up the network namespace the calling thread is in.
fn configure_namespace(
    port: &str,
    index: usize,
    is_remote: &[bool],
    is_proxy: bool,
    switch: &File,
) -> Result<(), DeployError> {
    disable_ipv6()?;
    disable_forwarding()?;
    open_low_ports()?;
    let mut batch = NetlinkBatch::default();
    batch.loopback_up();
    batch.add_veth(
        &VethEnd { name: INTERFACE, mac: mac(index, 0), index: INTERFACE_INDEX, namespace: None },
        &VethEnd { name: port, mac: mac(index, 1), index: port_index(index), namespace: Some(switch.as_fd()) },
    );
    batch.add_address(INTERFACE_INDEX, if is_proxy { proxy_address(index) } else { address(index) }, PREFIX);
    batch.add_group_routes(INTERFACE_INDEX);
    for other in (0..is_remote.len()).filter(|other| *other != index) {
        batch.add_neighbour(INTERFACE_INDEX, address(other), mac(other, 0));
        if is_remote[other] {
            batch.add_neighbour(INTERFACE_INDEX, proxy_address(other), mac(other, 0));
        }
    }
    batch.send()
}

/// The network namespace of the calling thread.
fn own_namespace() -> io::Result<File> {
    File::open("/proc/thread-self/ns/net")
}

/// Disables IPv4 forwarding in the calling thread's network namespace, which inherits the machine's setting. A proxy
/// sees its remote node's packets, and as a router it would answer them with ICMP errors.
fn disable_forwarding() -> Result<(), DeployError> {
    const PATH: &str = "/proc/sys/net/ipv4/ip_forward";
    if std::fs::read_to_string(PATH).is_ok_and(|setting| setting.trim() != "0") {
        std::fs::write(PATH, "0").map_err(|e| DeployError::kernel(format!("disable forwarding in {PATH}"), e))?;
    }
    Ok(())
}

/// Lets an ordinary user listen on any port of the calling thread's network namespace, as in a container.
fn open_low_ports() -> Result<(), DeployError> {
    const PATH: &str = "/proc/sys/net/ipv4/ip_unprivileged_port_start";
    match std::fs::write(PATH, "0") {
        // A container engine has set it, and protects it.
        Err(e) if e.kind() == io::ErrorKind::ReadOnlyFilesystem => Ok(()),
        result => result.map_err(|e| DeployError::kernel(format!("write {PATH}"), e)),
    }
}

/// Disables IPv6 for current and future interfaces in the calling thread's network namespace, because neighbour
/// discovery would add traffic to the links.
pub(crate) fn disable_ipv6() -> Result<(), DeployError> {
    for which in ["all", "default"] {
        let path = format!("/proc/sys/net/ipv6/conf/{which}/disable_ipv6");
        match std::fs::write(&path, "1") {
            Ok(()) => {}
            // The kernel has no IPv6 to turn off.
            Err(e) if e.kind() == io::ErrorKind::NotFound => {}
            Err(e) => return Err(DeployError::kernel(format!("disable IPv6 in {path}"), e)),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(names: &[&str]) -> String {
        let specs: Vec<_> = names.iter().map(|name| HostSpec::new(*name)).collect();
        check(&specs).expect_err("these names should be refused").to_string()
    }

    #[test]
    fn names_must_be_host_names_and_differ() {
        assert!(refusal(&["n1", "n1"]).contains("duplicate host name \"n1\""));
        assert!(refusal(&[""]).contains("invalid host name \"\""));
        assert!(refusal(&["a b"]).contains("invalid host name \"a b\""));
        assert!(refusal(&["../n1"]).contains("invalid host name"));
        assert!(refusal(&[&"x".repeat(64)]).contains("invalid host name"));
        check(&[HostSpec::new("n1"), HostSpec::new("client-1")]).expect("these are host names");
    }

    #[test]
    fn every_host_has_an_address() {
        let many: Vec<_> = (0..=MAX_HOSTS).map(|n| HostSpec::new(format!("n{n}"))).collect();
        check(&many[..MAX_HOSTS]).expect("that many fit");
        assert!(check(&many).expect_err("one too many").to_string().contains("limit of 250"));
        assert_eq!(address(MAX_HOSTS - 1), Ipv4Addr::new(10, 86, 0, 250));
        assert_ne!(mac(3, 0), mac(3, 1));
    }
}
