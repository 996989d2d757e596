/* Replicated registers on Canonical's libraft, with its libuv transport and storage. Usage: server ADDRESS NODES
 *
 * The protocol and the log lines are described in ../README.md. */

#include <raft.h>
#include <raft/uv.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { CLIENT_PORT = 8000, RAFT_PORT = 7000, MAX_NODES = 9, MAX_KEYS = 1024, WORD = 48 };

/* A request's path, such as /cas/KEY/OLD/NEW, as a log entry. libraft needs a size that is a multiple of 8. */
struct command {
    raft_term term; /* The entry's term, which libraft does not pass to the state machine. */
    char verb[WORD], key[WORD], first[WORD], second[WORD];
};

/* The replicated state. A snapshot is its bytes up to the last register. */
static struct state {
    raft_index applied;
    unsigned long long digest, count;
    struct pair {
        char key[WORD], value[WORD];
    } registers[MAX_KEYS];
} state;

/* A client's connection, with at most one request in progress. */
struct client {
    uv_tcp_t socket;
    char received[1024];
    size_t length;
    struct command command;
    struct raft_apply apply;
    raft_index awaited;  /* The index that a local read waits for, or 0. */
    bool proposing;      /* libraft owns `apply`. */
    bool closed;
    struct client *next; /* In `clients`. */
};

static struct raft raft;
static struct client *clients;
static const char *nodes[MAX_NODES + 1]; /* Addresses by ID. */
static raft_id node_count;
static raft_term applied_term; /* The term of the last command that this process applied. */

static void require(int error, const char *step, const char *message)
{
    if (error != 0) {
        fprintf(stderr, "cannot %s: error %d: %s\n", step, error, message);
        exit(1);
    }
}

static raft_id id_of(const char *address)
{
    raft_id id = node_count;
    while (id > 0 && strcmp(nodes[id], address) != 0) {
        id--;
    }
    return id;
}

static const char *raft_address(raft_id id)
{
    static char address[WORD];
    snprintf(address, sizeof address, "%s:%d", nodes[id], RAFT_PORT);
    return address;
}

static struct raft_buffer copy(const void *bytes, size_t length)
{
    return (struct raft_buffer){memcpy(raft_malloc(length), bytes, length), length};
}

/* The state machine. */

static struct pair *find(const char *key)
{
    for (size_t i = 0; i < state.count; i++) {
        if (strcmp(state.registers[i].key, key) == 0) {
            return &state.registers[i];
        }
    }
    return NULL;
}

/* Returns an HTTP status. */
static long execute(const struct command *command)
{
    struct pair *pair = find(command->key);
    bool is_cas = strcmp(command->verb, "cas") == 0;
    if (!is_cas && strcmp(command->verb, "write") != 0) {
        return strcmp(command->verb, "retry") == 0 ? 409 : 200;
    }
    if ((is_cas && strcmp(pair ? pair->value : "null", command->first) != 0) || (!pair && state.count == MAX_KEYS)) {
        return 409;
    }
    pair = pair ? pair : &state.registers[state.count++];
    strcpy(pair->key, command->key);
    strcpy(pair->value, is_cas ? command->second : command->first);
    return 200;
}

static int apply(struct raft_fsm *fsm, const struct raft_buffer *entry, void **result)
{
    const struct command *command = entry->base;
    for (size_t i = 0; i < entry->len; i++) {
        state.digest = (state.digest ^ ((unsigned char *)entry->base)[i]) * 0x100000001b3; /* As in FNV-1a. */
    }
    state.applied = raft_last_applied(&raft) + 1;
    applied_term = command->term;
    printf("applied %llu digest %llx\n", state.applied, state.digest);
    /* libraft applies entries as soon as it advances the commit index, and therefore in the same role. */
    if (state.applied == raft.commit_index) {
        printf("commit %llu has term %llu", state.applied, command->term);
        printf(raft_state(&raft) == RAFT_LEADER ? " at the leader of term %llu\n" : "\n", raft.current_term);
    }
    *result = (void *)execute(command);
    return 0;
}

static int snapshot(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *count)
{
    *count = 1;
    *buffers = raft_malloc(sizeof **buffers);
    **buffers = copy(&state, offsetof(struct state, registers[state.count]));
    return 0;
}

static int restore(struct raft_fsm *fsm, struct raft_buffer *buffer)
{
    require(buffer->len > sizeof state, "restore", "the snapshot is too large");
    memcpy(&state, buffer->base, buffer->len);
    raft_free(buffer->base);
    printf("restored a snapshot at %llu\n", state.applied);
    return 0;
}

/* Clients. */

static void respond(struct client *client, long status, const char *header, const char *body)
{
    char text[512];
    int length = sprintf(text, "HTTP/1.1 %ld \r\n%sContent-Length: %zu\r\n\r\n%s", status, header, strlen(body), body);
    if (!uv_is_closing((uv_handle_t *)&client->socket)) {
        uv_try_write((uv_stream_t *)&client->socket, &(uv_buf_t){text, (size_t)length}, 1);
    }
}

static void redirect(struct client *client, const char *address, const struct command *to)
{
    char header[6 * WORD];
    sprintf(header, "Location: http://%s:%d/%s/%s/%s%s%s\r\n", address, CLIENT_PORT, to->verb, to->key, to->first,
            *to->second ? "/" : "", to->second);
    respond(client, 307, header, "");
}

static void on_applied(struct raft_apply *request, int error, void *result)
{
    struct client *client = request->data;
    const struct command *command = &client->command;
    client->proposing = false;
    if (error != 0 || strcmp(command->verb, "read") != 0) {
        respond(client, error != 0 ? 500 : (long)result, "", "");
    } else if (id_of(command->first) == raft.id) {
        client->awaited = request->index;
    } else {
        struct command local = {.verb = "local"};
        strcpy(local.key, command->key);
        sprintf(local.first, "%llu", request->index);
        redirect(client, command->first, &local);
    }
}

static void propose(struct client *client)
{
    client->command.term = raft.current_term;
    struct raft_buffer entry = copy(&client->command, sizeof client->command);
    client->apply = (struct raft_apply){.data = client};
    client->proposing = true;
    if (raft_apply(&raft, &client->apply, &entry, 1, on_applied) != 0) {
        client->proposing = false;
        raft_free(entry.base);
        respond(client, 500, "", "");
    }
}

static void on_changed(struct raft_change *request, int error)
{
    free(request);
}

/* Starts the next step of a membership change and refuses the request, which is retried. Once no step is left, the
 * request goes through the log, so its success proves that the change is committed. */
static void change_members(struct client *client, bool add, raft_id id)
{
    const struct raft_server *member = NULL;
    for (unsigned i = 0; i < raft.configuration.n; i++) {
        member = raft.configuration.servers[i].id == id ? &raft.configuration.servers[i] : member;
    }
    if (add ? member && member->role == RAFT_VOTER : !member) {
        propose(client);
        return;
    }
    /* A change is safe only after the leader has committed an entry of its term (Ongaro's correction of 2015). */
    if (raft_state(&raft) != RAFT_LEADER || applied_term != raft.current_term) {
        strcpy(client->command.verb, "retry");
        propose(client);
        return;
    }
    struct raft_change *request = calloc(1, sizeof *request);
    int error = !add     ? raft_remove(&raft, request, id, on_changed)
                : member ? raft_assign(&raft, request, id, RAFT_VOTER, on_changed)
                         : raft_add(&raft, request, id, raft_address(id), on_changed);
    if (error != 0) {
        free(request);
    }
    respond(client, 409, "", "");
}

static void handle(struct client *client)
{
    struct command *command = memset(&client->command, 0, sizeof client->command);
    sscanf(client->received, "POST /%47[^/ ]/%47[^/ ]/%47[^/ ]/%47[^/ ]", command->verb, command->key, command->first,
           command->second);
    if (strcmp(command->verb, "read") == 0 && !*command->first) {
        strcpy(command->first, nodes[raft.id]);
    }
    raft_id leader;
    const char *unused;
    raft_leader(&raft, &leader, &unused);
    if (strcmp(command->verb, "local") == 0) {
        client->awaited = strtoull(command->first, NULL, 10);
    } else if (strcmp(command->verb, "add") == 0 && leader == id_of(command->key)) {
        respond(client, 200, "", ""); /* An earlier attempt added the node, and it has been elected since. */
    } else if (strcmp(command->verb, "add") == 0 || strcmp(command->verb, "remove") == 0) {
        change_members(client, *command->verb == 'a', id_of(command->key));
    } else if (leader == raft.id) {
        propose(client);
    } else if (leader == 0) {
        respond(client, 409, "", "");
    } else {
        redirect(client, nodes[leader], command);
    }
}

static void on_closed(uv_handle_t *socket)
{
    ((struct client *)socket)->closed = true;
}

static void allocate(uv_handle_t *socket, size_t suggested, uv_buf_t *buffer)
{
    struct client *client = (struct client *)socket;
    *buffer = (uv_buf_t){client->received + client->length, sizeof client->received - 1 - client->length};
}

static void on_read(uv_stream_t *socket, ssize_t length, const uv_buf_t *buffer)
{
    struct client *client = (struct client *)socket;
    if (length < 0) {
        uv_close((uv_handle_t *)socket, on_closed);
        return;
    }
    client->length += (size_t)length;
    client->received[client->length] = '\0';
    if (strstr(client->received, "\r\n\r\n")) {
        client->length = 0;
        handle(client);
    }
}

static void on_connection(uv_stream_t *listener, int error)
{
    struct client *client = calloc(1, sizeof *client);
    client->next = clients;
    clients = client;
    uv_tcp_init(listener->loop, &client->socket);
    if (error != 0 || uv_accept(listener, (uv_stream_t *)&client->socket) != 0) {
        uv_close((uv_handle_t *)&client->socket, on_closed);
    } else {
        uv_read_start((uv_stream_t *)&client->socket, allocate, on_read);
    }
}

/* Answers the reads that have caught up, and frees the clients that are finished. */
static void update_clients(void)
{
    for (struct client **link = &clients, *client; (client = *link);) {
        if (client->awaited != 0 && client->awaited <= state.applied) {
            const struct pair *pair = find(client->command.key);
            client->awaited = 0;
            respond(client, pair ? 200 : 404, "", pair ? pair->value : "");
        }
        if (client->closed && !client->proposing) {
            *link = client->next;
            free(client);
        } else {
            link = &client->next;
        }
    }
}

static void log_changes(void)
{
    static const char *const roles[] = {"unavailable", "follower", "candidate", "leader"};
    static int role;
    static raft_term term;
    static raft_index commit;
    if (role != raft_state(&raft) || term != raft.current_term) {
        role = raft_state(&raft);
        term = raft.current_term;
        printf("became %s in term %llu\n", roles[role], term);
    }
    if (commit != raft.commit_index) {
        commit = raft.commit_index;
        printf("commit %llu\n", commit);
        /* A membership change takes effect when it is stored, so only nodes with the same last entry must agree. */
        if (commit == raft_last_index(&raft) && commit == raft.last_stored) {
            printf("members ");
            for (unsigned i = 0; i < raft.configuration.n; i++) {
                printf("%s%llu:%d", i ? "," : "", raft.configuration.servers[i].id, raft.configuration.servers[i].role);
            }
            printf(" at %llu\n", commit);
        }
    }
    fflush(stdout);
}

/* Runs before the event loop waits. */
static void on_idle(uv_prepare_t *handle)
{
    update_clients();
    log_changes();
    require(raft_state(&raft) == RAFT_UNAVAILABLE, "continue", raft_errmsg(&raft));
}

static void start_raft(uv_loop_t *loop, raft_id id)
{
    static struct raft_uv_transport transport;
    static struct raft_io io;
    static struct raft_fsm fsm = {.version = 1, .apply = apply, .snapshot = snapshot, .restore = restore};
#ifdef RAFT_VERSION_NUMBER /* Since 0.17. */
    transport.version = 1;
#endif
    require(raft_uv_tcp_init(&transport, loop), "create the transport", transport.errmsg);
    require(raft_uv_init(&io, loop, ".", &transport), "open the storage", io.errmsg);
    raft_uv_set_segment_size(&io, 64 * 1024);
    raft_uv_set_connect_retry_delay(&io, 200);
    require(raft_init(&raft, &io, &fsm, id, raft_address(id)), "initialize", raft.errmsg);
    raft_set_election_timeout(&raft, 300);
    raft_set_heartbeat_timeout(&raft, 75);
    raft_set_install_snapshot_timeout(&raft, 1000);
    raft_set_snapshot_threshold(&raft, (unsigned)atoi(getenv("SNAPSHOT")));
    raft_set_snapshot_trailing(&raft, (unsigned)atoi(getenv("TRAILING")));
    if (!getenv("JOIN")) {
        struct raft_configuration members;
        raft_configuration_init(&members);
        for (raft_id member = 1; member <= node_count; member++) {
            require(raft_configuration_add(&members, member, raft_address(member), RAFT_VOTER), "configure", "");
        }
        int error = raft_bootstrap(&raft, &members);
        require(error == RAFT_CANTBOOTSTRAP ? 0 : error, "bootstrap", io.errmsg);
        raft_configuration_close(&members);
    }
    require(raft_start(&raft), "start", raft.errmsg);
}

int main(int argc, char **argv)
{
    static char output[1 << 16];
    uv_loop_t *loop = uv_default_loop();
    uv_tcp_t listener;
    uv_prepare_t idle;
    struct sockaddr_in address;

    require(argc != 3 || !getenv("SNAPSHOT") || !getenv("TRAILING"), "start", "an argument or variable is missing");
    for (char *node = strtok(argv[2], ","); node && node_count < MAX_NODES; node = strtok(NULL, ",")) {
        nodes[++node_count] = node;
    }
    signal(SIGPIPE, SIG_IGN);
    setvbuf(stdout, output, _IOFBF, sizeof output);
    start_raft(loop, id_of(argv[1]));

    uv_ip4_addr(argv[1], CLIENT_PORT, &address);
    uv_tcp_init(loop, &listener);
    require(uv_tcp_bind(&listener, (struct sockaddr *)&address, 0), "bind", argv[1]);
    require(uv_listen((uv_stream_t *)&listener, 128, on_connection), "listen", argv[1]);
    uv_prepare_init(loop, &idle);
    uv_prepare_start(&idle, on_idle);
    return uv_run(loop, UV_RUN_DEFAULT);
}
