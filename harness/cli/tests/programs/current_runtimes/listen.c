/* Talks to its own server, and then compares the reply with $EXPECTED. */
#include <arpa/inet.h>
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int listener;

static void *serve(void *unused) {
    assert(write(accept(listener, NULL, NULL), "pong", 4) == 4);
    return unused;
}

int main(void) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8000), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    listener = socket(AF_INET, SOCK_STREAM, 0);
    assert(bind(listener, (struct sockaddr *)&address, sizeof address) == 0 && listen(listener, 1) == 0);
    pthread_t server;
    assert(pthread_create(&server, NULL, serve, NULL) == 0);
    int client = socket(AF_INET, SOCK_STREAM, 0);
    char reply[8] = "";
    assert(connect(client, (struct sockaddr *)&address, sizeof address) == 0 && read(client, reply, 4) == 4);
    assert(strcmp(reply, getenv("EXPECTED")) == 0);
    return pthread_join(server, NULL);
}
