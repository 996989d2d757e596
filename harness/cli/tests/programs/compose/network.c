// Sockets and names. A connection carries one line in each direction.
#include "probe.h"
#include <poll.h>

static int bind_to(int type, const char *address, int port) {
    struct sockaddr_in local = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {inet_addr(address)}};
    int fd = socket(AF_INET, type, 0), on = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(fd, (struct sockaddr *)&local, sizeof local)) {
        perror("bind");
        exit(99);
    }
    return fd;
}

int listen_on(const char *address, int port) {
    int fd = bind_to(SOCK_STREAM, address, port);
    listen(fd, 128);
    return fd;
}

int resolve(const char *name, char addresses[][LINE]) {
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found;
    if (getaddrinfo(name, NULL, &hints, &found)) return 0;
    int count = 0;
    for (struct addrinfo *one = found; one && count < MAX_REPLICAS; one = one->ai_next)
        getnameinfo(one->ai_addr, one->ai_addrlen, addresses[count++], LINE, NULL, 0, NI_NUMERICHOST);
    freeaddrinfo(found);
    return count;
}

// Returns a connection, or -1 with `errno`.
int dial(const char *address, const char *port, int timeout_ms) {
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST}, *peer;
    if (getaddrinfo(address, port, &hints, &peer)) abort();
    int fd = socket(peer->ai_family, SOCK_STREAM | SOCK_NONBLOCK, 0);
    int error = connect(fd, peer->ai_addr, peer->ai_addrlen) ? errno : 0;
    freeaddrinfo(peer);
    if (error == EINPROGRESS) {
        error = ETIMEDOUT;
        if (poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, timeout_ms) > 0)
            getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof error});
    }
    if (!error) return fd;
    close(fd);
    errno = error;
    return -1;
}

void read_line(int fd, char *line) {
    int length = 0;
    while (!memchr(line, '\n', length) && poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, TIMEOUT_MS) > 0) {
        int count = read(fd, line + length, LINE - 1 - length);
        if (count <= 0) break;
        length += count;
    }
    line[length] = 0;
    line[strcspn(line, "\n")] = 0;
}

void request(const char *address, const char *port, const char *query, char *reply) {
    int fd = dial(address, port, TIMEOUT_MS);
    if (fd < 0) {
        strcpy(reply, errno == ECONNRESET ? "closed" : strerror(errno));
        return;
    }
    dprintf(fd, "%s\n", query);
    read_line(fd, reply);
    if (!*reply) strcpy(reply, "closed");
    close(fd);
}

// Answers each DNS query with NXDOMAIN, as the internet does for the names that Docker forwards.
void refuse_all_names(const char *address) {
    int fd = bind_to(SOCK_DGRAM, address, 53);
    for (;;) {
        unsigned char message[LINE];
        struct sockaddr peer;
        socklen_t size = sizeof peer;
        int length = recvfrom(fd, message, sizeof message, 0, &peer, &size);
        if (length < 0) return;
        message[2] = 0x81;
        message[3] = 0x83;
        sendto(fd, message, length, 0, &peer, size);
    }
}
