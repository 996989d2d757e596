// The events of all containers, in a volume that they share. An address counts as an event of its container.
#include "probe.h"
#include <time.h>

#define EVENTS "/shared/events"
#define MAX_EVENTS 4096

static struct {
    long time;
    char service[32], name[32];
} events[MAX_EVENTS];

long now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

void record(const char *event) {
    char line[LINE];
    int length = sprintf(line, "%ld %s %s\n", now_ms(), getenv("SERVICE"), event);
    int fd = open(EVENTS, O_WRONLY | O_APPEND | O_CREAT, 0666);
    if (write(fd, line, length) != length) {
        perror(EVENTS);
        exit(99);
    }
    close(fd);
}

static int load(void) {
    FILE *file = fopen(EVENTS, "r");
    int n = 0;
    while (n < MAX_EVENTS && fscanf(file, "%ld %31s %31s", &events[n].time, events[n].service, events[n].name) == 3) n++;
    fclose(file);
    return n;
}

int count_events(const char *service, const char *event) {
    int count = 0;
    while (event_time(service, event, count) >= 0) count++;
    return count;
}

// Returns -1 if the event has not happened that often.
long event_time(const char *service, const char *event, int index) {
    for (int i = 0, n = load(); i < n; i++)
        if (EQUAL(events[i].service, service) && EQUAL(events[i].name, event) && index-- == 0) return events[i].time;
    return -1;
}

// Docker reuses addresses, so the last service that recorded one owns it.
const char *owner_of(const char *address) {
    for (int i = load() - 1; i >= 0; i--)
        if (EQUAL(events[i].name, address)) return events[i].service;
    return address;
}

const char *address_of(const char *service, int index) {
    for (int i = load() - 1; i >= 0; i--)
        if (strchr(events[i].name, '.') && EQUAL(owner_of(events[i].name), service) && index-- == 0) return events[i].name;
    return NULL;
}
