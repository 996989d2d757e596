/* Issues ticket numbers over HTTP, with one thread for each connection. BUG selects a race:

   increment   reads and advances the counter without the lock
   lock-order  takes two locks in an order that depends on the connection */
#include <arpa/inet.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static pthread_mutex_t counter_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_mutex_t audit_lock = PTHREAD_MUTEX_INITIALIZER;
static volatile long next_ticket = 1;
static const char *bug;

static long issue_unlocked(void) {
    long ticket = next_ticket;
    next_ticket = ticket + 1; /* the racy store */
    return ticket;
}

static long issue_locked(bool is_reversed) {
    pthread_mutex_lock(is_reversed ? &audit_lock : &counter_lock);
    pthread_mutex_lock(is_reversed ? &counter_lock : &audit_lock); /* the second lock */
    long ticket = next_ticket++;
    pthread_mutex_unlock(&audit_lock);
    pthread_mutex_unlock(&counter_lock);
    return ticket;
}

static void *converse(void *argument) {
    int client = (long)argument;
    bool is_reversed = !strcmp(bug, "lock-order") && client % 2;
    char request[2048], reply[128];
    while (read(client, request, sizeof request) > 0) {
        long ticket = !strcmp(bug, "increment") ? issue_unlocked() : issue_locked(is_reversed);
        int length = sprintf(reply, "HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\n%8ld", ticket);
        send(client, reply, length, MSG_NOSIGNAL);
    }
    close(client);
    return NULL;
}

int main(int count, char **arguments) {
    bug = getenv("BUG");
    struct sockaddr_in address = {AF_INET, htons(8000), {inet_addr(arguments[count - 1])}};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 128)) {
        perror("listen");
        return 1;
    }
    for (;;) {
        pthread_t thread;
        long client = accept(listener, NULL, NULL);
        if (client >= 0 && !pthread_create(&thread, NULL, converse, (void *)client)) pthread_detach(thread);
    }
}
