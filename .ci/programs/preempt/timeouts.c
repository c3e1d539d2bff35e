// timeouts COMMAND...: runs a command beside processes that wait with a timeout, in their main thread or in another.
// It aborts if a wait takes twice as long as it should.
#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

enum { SECONDS = 3 };
static int uses_socket;

static void *keep_waiting(void *unused) {
    struct epoll_event event;
    int epoll = epoll_create1(0), sockets[2];
    assert(socketpair(AF_UNIX, SOCK_STREAM, 0, sockets) == 0);
    assert(setsockopt(sockets[0], SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){SECONDS}, sizeof(struct timeval)) == 0);
    for (;;) {
        alarm(2 * SECONDS);
        if (uses_socket) assert(read(sockets[0], &event, 1) < 0 && errno == EAGAIN);
        else assert(epoll_wait(epoll, &event, 1, SECONDS * 1000) == 0);
    }
}

static void *keep_working(void *path) {
    for (;;) assert(rmdir(path) < 0 && usleep(20000) == 0);
}

int main(int count, char **words) {
    if (fork() == 0) assert(execvp(words[1], words + 1) == 0);
    for (int kind = 0; kind < 4; kind++) {
        if (fork() != 0) continue;
        pthread_t thread;
        uses_socket = kind % 2;
        assert(pthread_create(&thread, NULL, kind < 2 ? keep_working : keep_waiting, "other-thread") == 0);
        (kind < 2 ? keep_waiting : keep_working)("main-thread");
    }
    wait(NULL);
    abort();
}
