// The set of threads.py in C. One thread handles messages. Another waits with epoll for the timer of the
// gossip, and for an eventfd that says when the input has ended.
#define _GNU_SOURCE
#include <err.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/random.h>
#include <sys/timerfd.h>

enum { MAX_ELEMENTS = 1 << 20, MAX_NODES = 256, MAX_WORD = 32 };

// The lock guards standard output and the variables below. Nodes have the names n0, n1 and so on.
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static long elements[MAX_ELEMENTS], count, acknowledged[MAX_NODES];
static int self, nodes;

static int checked(int result, const char *call) {
    if (result < 0) err(1, "%s", call);
    return result;
}

static unsigned random_below(unsigned limit) {
    unsigned bits;
    checked(getrandom(&bits, sizeof bits, 0), "getrandom");
    return bits % limit;
}

// Where the value of a field begins, or NULL. No name occurs twice in a message, and no string has escapes.
static char *field(char *message, const char *name) {
    char key[MAX_WORD];
    int length = snprintf(key, sizeof key, "\"%s\":", name);
    char *found = strstr(message, key);
    return found ? found + length : NULL;
}

static void read_word(char *message, const char *name, char word[MAX_WORD]) {
    char *value = field(message, name);
    if (!value || sscanf(value, " \"%31[^\"]", word) != 1) errx(1, "a message has no %s", name);
}

static void add(long element) {
    for (long i = 0; i < count; i++)
        if (elements[i] == element) return;
    if (count == MAX_ELEMENTS) errx(1, "too many elements");
    elements[count++] = element;
}

static void print_elements(const char *name, long first) {
    printf(",\"%s\":[", name);
    for (long i = first; i < count; i++) printf("%s%ld", i == first ? "" : ",", elements[i]);
    printf("]");
}

static void send_news(void) {
    if (nodes < 2) return;
    int peer = (self + 1 + random_below(nodes - 1)) % nodes;
    if (acknowledged[peer] == count) return;
    printf("{\"src\":\"n%d\",\"dest\":\"n%d\",\"body\":{\"type\":\"gossip\"", self, peer);
    print_elements("elements", acknowledged[peer]);
    printf(",\"count\":%ld}}\n", count);
}

static void watch(int epoll, int descriptor) {
    struct epoll_event event = {.events = EPOLLIN, .data.fd = descriptor};
    checked(epoll_ctl(epoll, EPOLL_CTL_ADD, descriptor, &event), "epoll_ctl");
}

static void *gossip(void *stop) {
    int epoll = checked(epoll_create1(0), "epoll_create1");
    int timer = checked(timerfd_create(CLOCK_MONOTONIC, 0), "timerfd_create");
    watch(epoll, timer);
    watch(epoll, *(int *)stop);
    for (;;) {
        // Setting the timer also clears its last expiry.
        struct itimerspec delay = {.it_value.tv_nsec = 50000000 + random_below(100000000)};
        checked(timerfd_settime(timer, 0, &delay, NULL), "timerfd_settime");
        struct epoll_event event;
        // A process that is stopped and continued gets EINTR here.
        if (epoll_wait(epoll, &event, 1, -1) < 1) continue;
        if (event.data.fd != timer) return NULL;
        pthread_mutex_lock(&lock);
        send_news();
        pthread_mutex_unlock(&lock);
    }
}

static void handle(char *message) {
    char node[MAX_WORD], sender[MAX_WORD], type[MAX_WORD];
    read_word(message, "dest", node);
    read_word(message, "src", sender);
    read_word(message, "type", type);
    if (!strcmp(type, "gossip_ok")) {
        long *known = &acknowledged[atoi(sender + 1)], received = atol(field(message, "count"));
        if (received > *known) *known = received;
        return;
    }
    printf("{\"src\":\"%s\",\"dest\":\"%s\",\"body\":{\"type\":\"%s_ok\"", node, sender, type);
    if (!strcmp(type, "init")) {
        self = atoi(node + 1);
        for (char *next = field(message, "node_ids"); *next != ']'; next++) nodes += *next == 'n';
        if (nodes > MAX_NODES) errx(1, "too many nodes");
    } else if (!strcmp(type, "add")) {
        add(atol(field(message, "element")));
    } else if (!strcmp(type, "read")) {
        print_elements("value", 0);
    } else if (!strcmp(type, "gossip")) {
        for (char *next = strchr(field(message, "elements"), '['); *next != ']';)
            add(strtol(next + 1, &next, 10));
        printf(",\"count\":%ld", atol(field(message, "count")));
    }
    char *id = field(message, "msg_id");
    if (id) printf(",\"in_reply_to\":%ld", atol(id));
    printf("}}\n");
}

int main(void) {
    setlinebuf(stdout);
    int stop = checked(eventfd(0, 0), "eventfd");
    pthread_t thread;
    if (pthread_create(&thread, NULL, gossip, &stop)) errx(1, "no thread can be created");
    char *line = NULL;
    size_t capacity = 0;
    while (getline(&line, &capacity, stdin) > 0) {
        pthread_mutex_lock(&lock);
        handle(line);
        pthread_mutex_unlock(&lock);
    }
    free(line);
    checked(eventfd_write(stop, 1), "eventfd_write");
    return pthread_join(thread, NULL);
}
