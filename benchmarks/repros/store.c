/* A durable set of numbers and a durable counter, with one thread per connection. findings.py plants bugs in it. */
#include <fcntl.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define MAX_NUMBERS 4096
#define COMPACT_EVERY 16

static int32_t numbers[MAX_NUMBERS];
static size_t length, logged;
static int log_file, counter_file, directory;
static pthread_mutex_t set_mutex = PTHREAD_MUTEX_INITIALIZER, counter_mutex = PTHREAD_MUTEX_INITIALIZER;

static void require(int is_true) {
    if (!is_true) exit(1);
}

static void remember(int32_t number) {
    size_t at = 0;
    while (at < length && numbers[at] != number) at++;
    require(at < MAX_NUMBERS);
    if (at == length) numbers[length++] = number;
}

static void recover(const char *name) {
    int32_t number;
    int file = open(name, O_RDONLY);
    while (file >= 0 && read(file, &number, sizeof number) == sizeof number) remember(number);
    if (file >= 0) close(file);
}

static void compact(void) {
    int file = creat("base.tmp", 0600);
    require(write(file, numbers, length * sizeof *numbers) >= 0 && fdatasync(file) == 0 && close(file) == 0);
    require(rename("base.tmp", "base") == 0 && fsync(directory) == 0);
    require(ftruncate(log_file, 0) == 0);
}

static void add(int32_t number) {
    pthread_mutex_lock(&set_mutex);
    require(write(log_file, &number, sizeof number) == sizeof number);
    require(fdatasync(log_file) == 0);
    remember(number);
    if (++logged % COMPACT_EVERY == 0) compact();
    pthread_mutex_unlock(&set_mutex);
}

static void list(FILE *body) {
    pthread_mutex_lock(&set_mutex);
    fputc('[', body);
    for (size_t at = 0; at < length; at++) fprintf(body, "%s%d", at > 0 ? "," : "", numbers[at]);
    fputc(']', body);
    pthread_mutex_unlock(&set_mutex);
}

static long next(void) {
    long last = 0;
    pthread_mutex_lock(&counter_mutex);
    require(pread(counter_file, &last, sizeof last, 0) >= 0);
    last++;
    require(pwrite(counter_file, &last, sizeof last, 0) == sizeof last);
    pthread_mutex_unlock(&counter_mutex);
    return last;
}

static void *serve(void *argument) {
    int client = (int)(intptr_t)argument;
    char request[1024];
    ssize_t received;
    while ((received = recv(client, request, sizeof request - 1, 0)) > 0) {
        char *text, *response;
        size_t size;
        FILE *body = open_memstream(&text, &size);
        request[received] = '\0';
        if (strncmp(request, "POST /add/", 10) == 0) {
            add(atoi(request + 10));
        } else if (strncmp(request, "POST /next", 10) == 0) {
            fprintf(body, "%ld", next());
        } else {
            list(body);
        }
        fclose(body);
        require((response = malloc(size + 64)) != NULL);
        send(client, response, sprintf(response, "HTTP/1.1 200 OK\r\nContent-Length: %zu\r\n\r\n%s", size, text), MSG_NOSIGNAL);
        free(response);
        free(text);
    }
    close(client);
    return NULL;
}

int main(void) {
    recover("base");
    recover("log");
    directory = open(".", O_RDONLY);
    log_file = open("log", O_WRONLY | O_APPEND | O_CREAT, 0600);
    counter_file = open("counter", O_RDWR | O_CREAT, 0600);
    require(fsync(directory) == 0);

    int server = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {AF_INET, htons(8000), {INADDR_ANY}, {0}};
    require(setsockopt(server, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) == 0);
    require(bind(server, (struct sockaddr *)&address, sizeof address) == 0 && listen(server, 128) == 0);
    for (int client; (client = accept(server, NULL, NULL)) >= 0;) {
        pthread_t thread;
        require(pthread_create(&thread, NULL, serve, (void *)(intptr_t)client) == 0 && pthread_detach(thread) == 0);
    }
    return 1;
}
