"""The lists of interfaces, addresses, routes and sockets. Only `lo`, `eth0` and IPv4 addresses are compared."""

from support import *

DEVICES = "lo", "eth0"
SIOCGIFNAME, SIOCGIFCONF, SIOCGIFFLAGS, SIOCGIFADDR, SIOCGIFNETMASK = 0x8910, 0x8912, 0x8913, 0x8915, 0x891B
SIOCGIFMTU, SIOCGIFHWADDR, SIOCGIFINDEX = 0x8921, 0x8927, 0x8933
NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY, RTM_GETLINK, RTM_GETADDR, RTM_GETROUTE = 4, 20, 18, 22, 26
NLMSG_ERROR, NLMSG_DONE, REQUEST, DUMP = 2, 3, 1, 0x301


def _query(request, device, layout):
    data = buffer(device.encode(), 40)
    return C.ioctl(socket(type=SOCK_DGRAM), request, data) or struct.unpack_from(layout, data, 16)


def _netlink(protocol, kind, body, flags=DUMP):
    """Returns the bodies of the replies, or the error."""
    sock, replies = socket(AF_NETLINK, SOCK_RAW, protocol), []
    sock.sendto(struct.pack("IHHII", 16 + len(body), kind, flags, 7, 0) + body, (0, 0))
    while data := sock.recv(1 << 16):
        while data:
            size, kind, _, sequence, port = struct.unpack_from("IHHII", data)
            assert (sequence, port) == (7, sock.getsockname()[0])
            if kind == NLMSG_ERROR:
                return errno.errorcode[-struct.unpack_from("i", data, 16)[0]]
            if kind == NLMSG_DONE:
                return replies
            replies.append(data[16:size])
            data = data[size + 3 & ~3 :]
        if flags != DUMP:
            return replies


def _attributes(data):
    found = {}
    while data:
        size, kind = struct.unpack_from("HH", data)
        found[kind], data = data[4:size], data[size + 3 & ~3 :]
    return found


def _rows(table):
    return [line.split() for line in contents(f"/proc/net/{table}").splitlines()[1:]]


def host_name():
    yield gethostname(), os.uname().nodename, gethostbyname(gethostname()) == ADDRESS, gethostbyname("localhost")
    yield [entry[4] for entry in getaddrinfo(gethostname(), 80, type=SOCK_STREAM, flags=AI_ADDRCONFIG)]


def indexes():
    listed = {name: index for index, name in if_nameindex()}
    yield listed["lo"], [if_nametoindex(name) == listed[name] for name in DEVICES], if_indextoname(listed["eth0"])
    yield _query(SIOCGIFINDEX, "missing", "i"), C.ioctl(socket(), SIOCGIFNAME, buffer(bytes(16) + b"\xff", 40))


def ioctls():
    for device in DEVICES:
        yield _query(SIOCGIFFLAGS, device, "H"), _query(SIOCGIFMTU, device, "i"), _query(SIOCGIFHWADDR, device, "H")
        yield _query(SIOCGIFADDR, device, "H2x4s"), _query(SIOCGIFNETMASK, device, "H2x4s")
    entries = buffer(400)
    for request in longs(0, 0), longs(50, ctypes.addressof(entries)), longs(400, ctypes.addressof(entries)):
        yield C.ioctl(socket(), SIOCGIFCONF, request), request[0]
    yield [(name.rstrip(b"\0"), inet_ntoa(host)) for name, host in struct.iter_unpack("16s4x4s16x", entries[:80])]


def getifaddrs():
    entry = longs(0)
    yield C.getifaddrs(entry)
    while entry[0]:
        entry = (ctypes.c_long * 5).from_address(entry[0])
        name, flags, address, mask = ctypes.string_at(entry[1]), *entry[2:]
        if address and ctypes.string_at(address, 1)[0] == AF_INET:
            yield name, hex(flags), inet_ntoa(ctypes.string_at(address + 4, 4)), ctypes.string_at(mask + 4, 4)


def netlink_links():
    links = {_attributes(link[16:])[3].decode()[:-1]: link for link in _netlink(0, RTM_GETLINK, bytes(16))}
    for device in DEVICES:
        (kind, index, flags), attributes = struct.unpack_from("2xHiI", links[device]), _attributes(links[device][16:])
        yield kind, index == if_nametoindex(device), hex(flags), len(attributes[1]), attributes[4]
    yield len(_netlink(0, RTM_GETLINK, struct.pack("4xi8x", 1), REQUEST)), _netlink(0, 999, bytes(16), REQUEST)


def netlink_addresses():
    for address in _netlink(0, RTM_GETADDR, struct.pack("B7x", AF_INET)):
        (prefix, scope, index), attributes = struct.unpack_from("xBxBI", address), _attributes(address[8:])
        yield prefix, scope, if_indextoname(index), inet_ntoa(attributes[1]), inet_ntoa(attributes[2]), attributes[3]


def netlink_routes():
    for route in _netlink(0, RTM_GETROUTE, struct.pack("B11x", AF_INET)):
        (prefix, table), attributes = struct.unpack_from("xB2xB", route), _attributes(route[12:])
        if table == 254:
            yield inet_ntoa(attributes[1]), prefix, if_indextoname(*struct.unpack("i", attributes[4]))


def netlink_socket():
    sock = socket(AF_NETLINK, SOCK_RAW, 0)
    yield sock.bind((0, 0)), sock.getsockname()[0] == os.getpid(), ready(sock), attempt(sock.recv, 9, MSG_DONTWAIT)
    sock.send(struct.pack("IHHIIB3x", 20, RTM_GETADDR, DUMP, 1, 0, AF_INET))
    yield wait_for(sock), C.recv(sock, None, 0, MSG_PEEK | MSG_TRUNC) == len(sock.recv(1 << 16))


def socket_diagnostics():
    listener = listening(backlog=5)
    port, _client = listener.getsockname()[1], connected(listener.getsockname())
    wait_for(listener)
    request = struct.pack("BB2xI48x", AF_INET, IPPROTO_TCP, 1 << 10)
    for reply in _netlink(NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY, request):
        if reply[4:6] == port.to_bytes(2, "big"):
            queued, backlog, inode = struct.unpack_from("II4xI", reply, 56)
            yield reply[1], inet_ntoa(reply[8:12]), queued, backlog, inode == os.fstat(listener.fileno()).st_ino


def socket_tables():
    (a, b), datagram = tcp_pair(), bound(SOCK_DGRAM)
    yield write(a), wait_for(b)
    tables = [("tcp", listening()), ("tcp", b), ("udp", datagram)]
    for table, sock in tables + [("tcp6", listening("::")), ("udp6", bound(SOCK_DGRAM, "::"))]:
        for row in _rows(table):
            if int(row[9]) == os.fstat(sock.fileno()).st_ino:
                host, port = row[1].split(":")
                yield table, host, int(port, 16) == sock.getsockname()[1], row[2][:-5], row[3], row[4]


def device_tables():
    yield _rows("route"), [name + ":" in contents("/proc/net/dev") for name in DEVICES]
    # A real node sees the machine's /sys, so only `lo` is certain.
    yield os.path.exists("/proc/net/if_inet6"), "lo" in os.listdir("/sys/class/net"), contents("/sys/class/net/lo/mtu")
