/* Issues numbers over HTTP, with one thread for each connection. Half of the connections also record their numbers. */
#include <arpa/inet.h>
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

static pthread_mutex_t counter_mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_mutex_t record_mutex = PTHREAD_MUTEX_INITIALIZER;
static long last, recorded;

static long issue(char text[32]) {
    pthread_mutex_lock(&counter_mutex); /* issue */
    long number = last + 1;
    snprintf(text, 32, "%16ld", number);
    last = number;
    pthread_mutex_unlock(&counter_mutex); /* issued */
    return number;
}

static void record(void) {
    pthread_mutex_lock(&counter_mutex); pthread_mutex_lock(&record_mutex); /* record */
    recorded = last;
    pthread_mutex_unlock(&record_mutex);
    pthread_mutex_unlock(&counter_mutex);
}

static long backlog(void) {
    pthread_mutex_lock(&counter_mutex); pthread_mutex_lock(&record_mutex); /* backlog */
    long count = last - recorded;
    pthread_mutex_unlock(&record_mutex);
    pthread_mutex_unlock(&counter_mutex);
    return count;
}

static void *converse(void *argument) {
    int client = (long)argument;
    char request[2048], text[32], reply[160];
    while (read(client, request, sizeof request) > 0) {
        issue(text);
        if (client % 2) record();
        int length = sprintf(reply, "HTTP/1.1 200 OK\r\nBacklog: %ld\r\nContent-Length: 16\r\n\r\n%s", backlog(), text);
        send(client, reply, length, MSG_NOSIGNAL);
    }
    close(client);
    return NULL;
}

int main(int count, char **arguments) {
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
