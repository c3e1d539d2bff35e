// large-writes COMMAND...: runs a command beside a thread that makes large writes, and keeps getting an ignored signal.
// Now and then, a signal comes just as a write begins. The program aborts if that cuts the write short.
// The thread also ignores SIGPIPE around some writes, and dies if that signal arrives later.
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define CHECK(condition) ((condition) ? (void)0 : (perror(#condition), abort()))

static int pipes[2], broken[2];
static char sent[70000], received[65536];

static int is_traced(void) {
    char status[1024] = "";
    FILE *file = fopen("/proc/thread-self/status", "r");
    CHECK(file && fread(status, 1, sizeof status - 1, file) > 0 && fclose(file) == 0);
    return !strstr(status, "TracerPid:\t0");
}

static void *keep_writing(void *unused) {
    // The tracer may cut short the write during which it attaches, and the first one that it sees.
    while (!is_traced()) usleep(10000);
    CHECK(write(pipes[1], sent, sizeof sent) > 0);
    for (unsigned count = 0;; count++) {
        CHECK(usleep(1) == 0 && write(pipes[1], sent, sizeof sent) == sizeof sent);
        if (count % 100 != 0) continue;
        CHECK(signal(SIGPIPE, SIG_IGN) != SIG_ERR && write(broken[1], sent, 1) < 0 && errno == EPIPE);
        CHECK(signal(SIGPIPE, SIG_DFL) != SIG_ERR);
    }
}

static void *keep_reading(void *unused) {
    for (;;) CHECK(read(pipes[0], received, sizeof received) > 0);
}

int main(int count, char **words) {
    pthread_t writer, reader;
    if (fork() == 0) CHECK(execvp(words[1], words + 1) == 0);
    CHECK(pipe(pipes) == 0 && pipe(broken) == 0 && close(broken[0]) == 0);
    CHECK(pthread_create(&writer, NULL, keep_writing, NULL) == 0 && pthread_create(&reader, NULL, keep_reading, NULL) == 0);
    for (;;) CHECK(usleep(100) == 0 && pthread_kill(writer, SIGWINCH) == 0);
}
