// The probe of generated Compose projects. It is every service, health check and client of a project.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PORT "7000"
#define LINE 512
#define MAX_REPLICAS 8
// This only detects hangs. On a busy machine, Docker can need over 30 s for two restarts.
#define TIMEOUT_MS 120000
#define EQUAL(a, b) (strcmp(a, b) == 0)

// events.c
long now_ms(void);
void record(const char *event);
int count_events(const char *service, const char *event);
long event_time(const char *service, const char *event, int index);
const char *owner_of(const char *address);
const char *address_of(const char *service, int index);

// network.c
int listen_on(const char *address, int port);
int resolve(const char *name, char addresses[][LINE]);
int dial(const char *address, const char *port, int timeout_ms);
void read_line(int fd, char *line);
void request(const char *address, const char *port, const char *query, char *reply);
void refuse_all_names(const char *address);

// queries.c
void answer(const char *query, FILE *reply);
