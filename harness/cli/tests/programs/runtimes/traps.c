// A Maelstrom echo node that does everything that a breakpoint could disturb, and aborts if it notices one.
// With CHECKSUM set, it also verifies its own code.
#define _GNU_SOURCE
#include <assert.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#include <x86intrin.h>

static volatile int traps, faults, released;

// Returns the sum of a table inside the function, whose bytes also decode as branches.
int sum_table(void);
__asm__(".text\nsum_table: .cfi_startproc\n lea 2f(%rip), %rdx\n lea 1f(%rip), %rcx\n jmp *%rcx\n"
        "1: mov (%rdx), %eax\n add 4(%rdx), %eax\n ret\n2: .long 0x00740074, 0xc3c30074\n.cfi_endproc");

static void on_trap(int signal) { traps++; }

// Skips a `hlt`. The signal is blocked in here.
static void on_fault(int signal, siginfo_t *info, void *context) {
    if (faults++ < 9) ((ucontext_t *)context)->uc_mcontext.gregs[REG_RIP]++;
}

static void *with_all_signals_blocked(void *unused) {
    sigset_t mask;
    sigfillset(&mask);
    pthread_sigmask(SIG_SETMASK, &mask, NULL);
    if (__rdtsc() != 0) released = 1;
    pthread_sigmask(SIG_SETMASK, NULL, &mask);
    assert(sigismember(&mask, SIGSEGV));
    return NULL;
}

static void exercise(const char *library) {
    signal(SIGTRAP, on_trap);
    __asm__ volatile("int3");
    assert(traps == 1 && (unsigned)sum_table() == 0xc43700e8);

    sigaction(SIGSEGV, &(struct sigaction){.sa_sigaction = on_fault, .sa_flags = SA_SIGINFO}, NULL);
    pthread_t thread;
    pthread_create(&thread, NULL, with_all_signals_blocked, NULL);
    while (!released) {}
    pthread_join(thread, NULL);
    __asm__ volatile("hlt");
    assert(faults == 1);

    int status, lowest = dup(0);
    close(lowest);
    int (*run)(void) = dlsym(dlopen(library, RTLD_NOW), "in_library");
    assert(run() == 7 && dup(0) == lowest);
    if (fork() == 0) {
        // One call per byte puts the length of the paths into the trace.
        char byte;
        for (int maps = open("/proc/self/maps", O_RDONLY), n = 0; n < 400 && read(maps, &byte, 1) && byte != '[';)
            if (n++, byte == '/') usleep(n);
        _exit(run());
    }
    assert(wait(&status) > 0 && WEXITSTATUS(status) == 7);
}

int in_library(void) { return getpid() > 0 ? 7 : 0; }

static int never_called(void) { return 0; }

static const char *field(const char *line, const char *name) {
    return strstr(line, name) + strlen(name) + strspn(strstr(line, name) + strlen(name), ": ");
}

int main(int argc, char **argv) {
    exercise(argv[1]);
    char line[4096], type[32], from[32], to[32], echo[1024];
    while (fgets(line, sizeof line, stdin)) {
        sscanf(field(line, "\"type\""), "\"%31[^\"]", type);
        sscanf(field(line, "\"src\""), "\"%31[^\"]", from);
        sscanf(field(line, "\"dest\""), "\"%31[^\"]", to);
        if (getenv("CHECKSUM")) assert(*(volatile unsigned char *)never_called != 0xf4);
        *echo = 0;
        if (!strcmp(type, "echo")) sscanf(field(line, "\"echo\""), "\"%1023[^\"]", echo);
        printf("{\"src\":\"%s\",\"dest\":\"%s\",\"body\":{\"type\":\"%s_ok\",\"in_reply_to\":%d,\"echo\":\"%s\"}}\n", to, from,
               type, atoi(field(line, "\"msg_id\"")), echo);
        fflush(stdout);
    }
}
