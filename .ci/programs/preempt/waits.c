// waits COMMAND...: runs a command beside threads whose calls a careless tracer would fail or cut short.
// It aborts at the first wrong result. The threads keep getting ignored signals, which wake only a traced thread.
#define _GNU_SOURCE
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/sem.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define CHECK(condition) ((condition) ? (void)0 : (perror(#condition), abort()))

enum { EPOLL, SIGNAL, SEMAPHORE, SOCKET, WRITE, READ, HANDLER, THREADS };
static const struct timespec timeout = {0, 300000000};
static int epoll, semaphore, sockets[2], pipes[2];
static char sent[200000], received[65536];

static void handle(int number) {}

static void *repeat(void *kind) {
    struct epoll_event event;
    sigset_t mask;
    for (;;) {
        sigemptyset(&mask);
        switch ((long)kind) {
        case EPOLL: CHECK(epoll_wait(epoll, &event, 1, 300) == 0); break;
        case SIGNAL: CHECK(sigtimedwait(&mask, NULL, &timeout) < 0 && errno == EAGAIN); break;
        case SEMAPHORE: CHECK(semtimedop(semaphore, &(struct sembuf){0, -1, 0}, 1, &timeout) < 0 && errno == EAGAIN); break;
        case SOCKET: CHECK(recv(sockets[0], &event, 1, 0) < 0 && errno == EAGAIN); break;
        case WRITE: CHECK(write(pipes[1], sent, sizeof sent) == sizeof sent && usleep(100000) == 0); break;
        case READ: CHECK(read(pipes[0], received, sizeof received) > 0 && usleep(50000) == 0); break;
        // A signal with a handler must still end the wait.
        case HANDLER: CHECK(epoll_wait(epoll, &event, 1, 5000) < 0 && errno == EINTR); break;
        }
        CHECK(pthread_sigmask(SIG_BLOCK, NULL, &mask) == 0 && !sigismember(&mask, SIGWINCH));
    }
}

int main(int count, char **words) {
    pthread_t threads[THREADS];
    if (fork() == 0) CHECK(execvp(words[1], words + 1) == 0);
    epoll = epoll_create1(0);
    semaphore = semget(IPC_PRIVATE, 1, 0600);
    CHECK(pipe(pipes) == 0 && socketpair(AF_UNIX, SOCK_STREAM, 0, sockets) == 0);
    CHECK(setsockopt(sockets[0], SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){0, 300000}, sizeof(struct timeval)) == 0);
    signal(SIGUSR1, handle);
    for (long kind = 0; kind < THREADS; kind++) CHECK(pthread_create(&threads[kind], NULL, repeat, (void *)kind) == 0);
    for (;;) {
        int status, child = fork();
        if (child == 0) _exit(7);
        CHECK(usleep(50000) == 0 && waitpid(child, &status, WUNTRACED) == child && status == W_EXITCODE(7, 0));
        for (int kind = 0; kind < THREADS; kind++) pthread_kill(threads[kind], kind == HANDLER ? SIGUSR1 : SIGWINCH);
    }
}
