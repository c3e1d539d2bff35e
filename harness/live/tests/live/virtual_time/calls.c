// Makes each system call that virtual time emulates, and prints what it returns. The first argument names a
// group of calls. The output must not depend on the load of the machine, so a wait that must not expire is
// long, and a signal that must interrupt a wait is repeated.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/times.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define SHORT_MS 20
#define LONG_S 600
#define SHORT (&(struct timespec){0, SHORT_MS * 1000000})
#define LONG (&(struct timespec){LONG_S, 0})
#define SIGSET_BYTES 8

// Prints the value of an expression, and its error.
#define SHOW(expression) show(#expression, (errno = 0, (long)(expression)))
// Also prints whether the call has taken at least the short time.
#define SHOW_SLOW(expression) \
    do { \
        long begun = now_ms(); \
        SHOW(expression); \
        printf("  not early: %d\n", now_ms() - begun >= SHORT_MS); \
    } while (0)

static void show(const char *text, long value) {
    printf("%s = %ld%s%s\n", text, value, value < 0 ? " " : "", value < 0 ? strerror(errno) : "");
}

static long now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

// The reading of a clock after the short time.
static struct timespec *soon(clockid_t clock) {
    static struct timespec time;
    clock_gettime(clock, &time);
    long nanoseconds = time.tv_nsec + SHORT_MS * 1000000;
    time = (struct timespec){time.tv_sec + nanoseconds / 1000000000, nanoseconds % 1000000000};
    return &time;
}

static pthread_t start(void *(*work)(void *), void *argument) {
    pthread_t thread;
    pthread_create(&thread, NULL, work, argument);
    return thread;
}

static atomic_int handled;
static atomic_int signal_value;

static void count_signal(int number, siginfo_t *info, void *context) {
    (void)number, (void)context;
    signal_value = info->si_code == SI_TIMER ? info->si_value.sival_int : 0;
    handled++;
}

static void handle(int number, int flags) {
    sigaction(number, &(struct sigaction){.sa_sigaction = count_signal, .sa_flags = SA_SIGINFO | flags}, NULL);
}

// Sends SIGALRM every so many milliseconds, or never for 0.
static void ring_every(int milliseconds) {
    struct timeval time = {0, milliseconds * 1000};
    setitimer(ITIMER_REAL, &(struct itimerval){time, time}, NULL);
}

static sigset_t set_of(int number) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, number);
    return set;
}

static void clocks(void) {
    struct timespec time, rest = {7, 0};
    struct timeval day;
    SHOW_SLOW(syscall(SYS_nanosleep, SHORT, &rest));
    SHOW(rest.tv_sec);
    SHOW_SLOW(syscall(SYS_clock_nanosleep, CLOCK_MONOTONIC, 0, SHORT, NULL));
    SHOW_SLOW(syscall(SYS_clock_nanosleep, CLOCK_MONOTONIC, TIMER_ABSTIME, soon(CLOCK_MONOTONIC), NULL));
    SHOW_SLOW(syscall(SYS_clock_nanosleep, CLOCK_REALTIME, TIMER_ABSTIME, soon(CLOCK_REALTIME), NULL));
    SHOW(syscall(SYS_nanosleep, &(struct timespec){0, 1000000000}, NULL));
    SHOW(syscall(SYS_nanosleep, NULL, NULL));
    SHOW(syscall(SYS_sched_yield));
    for (clockid_t clock = CLOCK_REALTIME; clock <= CLOCK_MONOTONIC; clock++) {
        SHOW(syscall(SYS_clock_gettime, clock, &time));
        SHOW(labs(soon(clock)->tv_sec - time.tv_sec) < LONG_S);
    }
    long seconds = soon(CLOCK_REALTIME)->tv_sec;
    SHOW(syscall(SYS_gettimeofday, &day, NULL) == 0 && labs(day.tv_sec - seconds) < LONG_S);
    SHOW(gettimeofday(&day, NULL) == 0 && labs(day.tv_sec - seconds) < LONG_S && day.tv_usec < 1000000);
    SHOW(labs(syscall(SYS_time, NULL) - seconds) < LONG_S);
    struct tms used;
    long ticks = syscall(SYS_times, &used);
    usleep(3 * SHORT_MS * 1000);
    SHOW(syscall(SYS_times, &used) > ticks);
    SHOW(syscall(SYS_getrusage, RUSAGE_SELF, &(struct rusage){0}));
    for (long begun = now_ms(); now_ms() < begun + SHORT_MS;) {
    }
    puts("a loop that reads the clock ends");
}

static int is_recent(long seconds) {
    return labs(seconds - time(NULL)) < LONG_S;
}

static int is_before(struct timespec one, struct timespec other) {
    return one.tv_sec < other.tv_sec || (one.tv_sec == other.tv_sec && one.tv_nsec < other.tv_nsec);
}

static void files(void) {
    struct stat status;
    struct statx extended;
    int file = open("log", O_CREAT | O_WRONLY, 0600);
    SHOW(syscall(SYS_fstat, file, &status) == 0 && is_recent(status.st_mtime));
    SHOW(write(file, "a", 1));
    SHOW(syscall(SYS_stat, "log", &status) == 0 && is_recent(status.st_mtime));
    SHOW(write(file, "b", 1));
    SHOW(syscall(SYS_lstat, realpath("log", NULL), &status) == 0 && is_recent(status.st_mtime));
    SHOW(syscall(SYS_newfstatat, open(".", O_RDONLY), "", &status, AT_EMPTY_PATH) == 0 && is_recent(status.st_mtime));
    SHOW(write(file, "c", 1));
    SHOW(statx(open(".", O_RDONLY), "log", 0, STATX_MTIME, &extended) == 0 && is_recent(extended.stx_mtime.tv_sec));
    SHOW(futimens(file, (struct timespec[]){{7, 0}, {7, 0}}) + fstat(file, &status) + status.st_mtime);
    SHOW(fallocate(file, 0, 0, 1 << 20) + fstat(file, &status) + status.st_size);
    SHOW(is_recent(status.st_ctime) && status.st_uid == getuid() && status.st_gid == getgid());
    printf("%o %ld\n", status.st_mode, status.st_nlink);
    SHOW(statx(file, "", AT_EMPTY_PATH, STATX_BASIC_STATS, &extended) == 0 && extended.stx_ino == status.st_ino);
    SHOW(is_recent(extended.stx_ctime.tv_sec) && extended.stx_uid == getuid() && extended.stx_gid == getgid());
    printf("%o %d %lld\n", extended.stx_mode, extended.stx_nlink, extended.stx_size);
    SHOW(symlink("log", "link") == 0 && lstat("link", &status) == 0 && S_ISLNK(status.st_mode));

    struct stat later;
    int other = open("other", O_CREAT | O_WRONLY, 0600);
    SHOW(unlink("other"));
    SHOW(write(file, "d", 1) + nanosleep(SHORT, NULL) + write(other, "e", 1));
    SHOW(fstat(other, &later) + nanosleep(SHORT, NULL) + fstat(file, &status));
    SHOW(is_recent(later.st_mtime) && is_before(status.st_mtim, later.st_mtim));
    SHOW(fchmod(file, 0400) + fstat(file, &status));
    SHOW(is_before(later.st_ctim, status.st_ctim) && is_before(status.st_mtim, later.st_mtim));
    SHOW(connect(socket(AF_UNIX, SOCK_STREAM, 0), &(struct sockaddr){AF_UNIX, "."}, sizeof(struct sockaddr)));
    SHOW(stat("missing", &status));
    SHOW(syscall(SYS_stat, NULL, &status));
    SHOW(connect(socket(AF_UNIX, SOCK_STREAM, 0), &(struct sockaddr){AF_UNIX, "missing"}, sizeof(struct sockaddr)));
}

static void readings(void) {
    long begun = now_ms();
    for (int count = 0; count < 100000; count++) {
        now_ms();
    }
    printf("%ld ms on %ld core\n", now_ms() - begun, sysconf(_SC_NPROCESSORS_ONLN));
}

static int words[2];

static long futex(int *word, int operation, int value, const void *timeout, int *other, int third) {
    return syscall(SYS_futex, word, operation, value, timeout, other, third);
}

static void *await_first_word(void *bits) {
    return (void *)futex(words, FUTEX_WAIT_BITSET_PRIVATE, 0, NULL, NULL, (int)(long)bits);
}

static void futexes(void) {
    SHOW(futex(words, FUTEX_WAIT_PRIVATE, 1, NULL, NULL, 0));
    SHOW(futex(NULL, FUTEX_WAIT_PRIVATE, 0, NULL, NULL, 0));
    SHOW(futex(words, FUTEX_WAKE_BITSET_PRIVATE, 1, NULL, NULL, 0));
    SHOW(futex(words, FUTEX_WAKE_PRIVATE, 1, NULL, NULL, 0));
    SHOW(futex(words, FUTEX_UNLOCK_PI_PRIVATE, 0, NULL, NULL, 0));
    SHOW_SLOW(futex(words, FUTEX_WAIT_PRIVATE, 0, SHORT, NULL, 0));
    SHOW_SLOW(futex(words, FUTEX_WAIT_BITSET_PRIVATE, 0, soon(CLOCK_MONOTONIC), NULL, -1));
    SHOW_SLOW(futex(words, FUTEX_WAIT_BITSET | FUTEX_CLOCK_REALTIME, 0, soon(CLOCK_REALTIME), NULL, -1));
    pthread_t threads[] = {start(await_first_word, (void *)1), start(await_first_word, (void *)2)};
    SHOW(futex(words, FUTEX_CMP_REQUEUE_PRIVATE, 0, (void *)1, words + 1, 9));
    for (long moved = 0; moved < 2;) {
        moved += futex(words, moved ? FUTEX_REQUEUE_PRIVATE : FUTEX_CMP_REQUEUE_PRIVATE, 0, (void *)1, words + 1, 0);
    }
    SHOW(futex(words, FUTEX_WAKE_PRIVATE, 2, NULL, NULL, 0));
    SHOW(futex(words + 1, FUTEX_WAKE_BITSET_PRIVATE, 2, NULL, NULL, 2));
    SHOW(pthread_join(threads[1], NULL));
    SHOW(futex(words + 1, FUTEX_WAKE_PRIVATE, 2, NULL, NULL, 0));
    SHOW(pthread_join(threads[0], NULL));

    int *shared = mmap(NULL, sizeof(int), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (fork() == 0) {
        _exit(futex(shared, FUTEX_WAIT, 0, NULL, NULL, 0) == 0 ? 5 : 6);
    }
    while (futex(shared, FUTEX_WAKE, 1, NULL, NULL, 0) == 0) {
        usleep(1000);
    }
    int status;
    SHOW((wait(&status), WEXITSTATUS(status)));
}

static int ends[2];

static void *write_later(void *unused) {
    nanosleep(SHORT, NULL);
    return write(ends[1], "abcdefgh", 8) == 8 ? unused : NULL;
}

// Shows a call that waits until another thread writes 8 bytes to `ends`.
#define SHOW_WOKEN(expression) \
    do { \
        pthread_t writer = start(write_later, NULL); \
        SHOW(expression); \
        pthread_join(writer, NULL); \
    } while (0)

static void *write_much(void *bytes) {
    return (void *)write(ends[1], bytes, 1 << 20);
}

static void reads(void) {
    static char bytes[1 << 20];
    struct iovec buffer = {bytes, 8};
    SHOW(pipe(ends));
    SHOW_WOKEN(read(ends[0], bytes, 100));
    SHOW_WOKEN(readv(ends[0], &buffer, 1));
    SHOW(read(ends[1], bytes, 1));
    SHOW(read(999, bytes, 1));
    pthread_t writer = start(write_much, calloc(1, sizeof bytes));
    for (size_t total = 0; total < sizeof bytes;) {
        total += read(ends[0], bytes, sizeof bytes);
    }
    SHOW(pthread_join(writer, NULL));
    SHOW(fcntl(ends[0], F_SETFL, O_NONBLOCK));
    SHOW(read(ends[0], bytes, 1));
    SHOW(close(ends[1]));
    SHOW(read(ends[0], bytes, 1));

    SHOW(socketpair(AF_UNIX, SOCK_STREAM, 0, ends));
    SHOW_WOKEN(syscall(SYS_recvfrom, ends[0], bytes, 100, 0, NULL, NULL));
    SHOW_WOKEN(recvmsg(ends[0], &(struct msghdr){.msg_iov = &buffer, .msg_iovlen = 1}, 0));
    SHOW(recv(ends[0], bytes, 1, MSG_DONTWAIT));
    struct timeval timeout = {0, 2 * SHORT_MS * 1000};
    SHOW(setsockopt(ends[0], SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout));
    SHOW_SLOW(recv(ends[0], bytes, 1, 0));
    ends[0] = ends[1] = eventfd(0, 0);
    SHOW_WOKEN(read(ends[0], bytes, 8));

    int file = open("file", O_CREAT | O_RDWR, 0600);
    SHOW(write(file, "abc", 3));
    SHOW(writev(file, &buffer, 1));
    SHOW(pwrite(file, "x", 1, 1));
    SHOW(fsync(file));
    SHOW(fdatasync(file));
    SHOW(fsync(999));
    SHOW(lseek(file, 0, SEEK_SET));
    SHOW(read(file, bytes, 100));
    printf("%.11s\n", bytes);
}

static void polls(void) {
    char bytes[8];
    sigset_t mask = set_of(SIGUSR1);
    SHOW(pipe(ends));
    struct pollfd list[] = {{-1, POLLIN, 7}, {ends[0], POLLIN, 7}};
    SHOW(syscall(SYS_poll, list, 2, 0));
    list[1].revents = 7;
    SHOW_SLOW(syscall(SYS_poll, list, 2, SHORT_MS));
    SHOW(list[1].revents);
    SHOW_SLOW(syscall(SYS_poll, NULL, 0, SHORT_MS));
    SHOW(syscall(SYS_poll, &(struct pollfd){999, POLLIN, 0}, 1, -1));
    SHOW(syscall(SYS_poll, &(struct pollfd){ends[1], POLLOUT, 0}, 1, -1));
    SHOW_WOKEN(syscall(SYS_poll, list, 2, -1));
    SHOW(list[1].revents + read(ends[0], bytes, 8));
    struct timespec rest = *SHORT;
    SHOW_SLOW(syscall(SYS_ppoll, list, 2, &rest, &mask, SIGSET_BYTES));
    SHOW(rest.tv_nsec);
    rest = *LONG;
    SHOW_WOKEN(syscall(SYS_ppoll, list, 2, &rest, NULL, 0));
    SHOW(rest.tv_sec > 0 && rest.tv_sec < LONG_S && read(ends[0], bytes, 8));

    fd_set set;
    FD_ZERO(&set);
    FD_SET(ends[0], &set);
    struct timeval timeout = {0, SHORT_MS * 1000};
    SHOW_SLOW(syscall(SYS_select, ends[0] + 1, &set, NULL, NULL, &timeout));
    SHOW(FD_ISSET(ends[0], &set) + timeout.tv_usec);
    FD_SET(ends[0], &set);
    SHOW_WOKEN(pselect(ends[0] + 1, &set, NULL, NULL, LONG, &mask));
    SHOW(FD_ISSET(ends[0], &set) + read(ends[0], bytes, 8));
    SHOW_SLOW(syscall(SYS_pselect6, 0, NULL, NULL, NULL, SHORT, NULL));
    FD_SET(20, &set);
    SHOW(syscall(SYS_select, 21, &set, NULL, NULL, NULL));

    int epoll = epoll_create1(0);
    struct epoll_event event = {EPOLLIN | EPOLLET, {.u32 = 5}};
    SHOW(epoll_ctl(epoll, EPOLL_CTL_ADD, ends[0], &event));
    SHOW(syscall(SYS_epoll_wait, epoll, &event, 1, 0));
    SHOW_WOKEN(syscall(SYS_epoll_wait, epoll, &event, 1, -1));
    SHOW_SLOW(syscall(SYS_epoll_pwait, epoll, &event, 1, SHORT_MS, &mask, SIGSET_BYTES));
    SHOW_SLOW(syscall(SYS_epoll_pwait2, epoll, &event, 1, SHORT, NULL, 0));
    SHOW_WOKEN(syscall(SYS_epoll_pwait2, epoll, &event, 1, NULL, NULL, 0));
    pthread_t writer = start(write_later, NULL);
    while (epoll_wait(epoll, &event, 1, 0) == 0) {
    }
    SHOW(pthread_join(writer, NULL));
}

static void timers(void) {
    handle(SIGALRM, 0);
    SHOW(syscall(SYS_alarm, LONG_S));
    SHOW(syscall(SYS_alarm, 0) > LONG_S / 2);
    SHOW(syscall(SYS_alarm, 0));
    struct itimerval interval;
    ring_every(SHORT_MS);
    SHOW(syscall(SYS_pause));
    SHOW(syscall(SYS_getitimer, ITIMER_REAL, &interval) + interval.it_interval.tv_usec);
    SHOW(syscall(SYS_setitimer, ITIMER_REAL, &(struct itimerval){0}, &interval) + interval.it_interval.tv_usec);
    SHOW(syscall(SYS_getitimer, ITIMER_PROF, &interval));
    SHOW(setitimer(ITIMER_PROF, &(struct itimerval){{0}, {LONG_S, 0}}, &interval) + interval.it_value.tv_sec);

    int timer;
    sigset_t signals = set_of(SIGUSR1);
    siginfo_t info;
    struct itimerspec setting;
    sigprocmask(SIG_BLOCK, &signals, NULL);
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGUSR1, .sigev_value.sival_int = 42};
    SHOW(syscall(SYS_timer_create, CLOCK_REALTIME, &event, &timer));
    SHOW(syscall(SYS_timer_settime, timer, 0, &(struct itimerspec){*LONG, *LONG}, NULL));
    SHOW(syscall(SYS_timer_gettime, timer, &setting) + setting.it_interval.tv_sec);
    SHOW(setting.it_value.tv_sec > 0 && setting.it_value.tv_sec <= LONG_S);
    SHOW_SLOW((syscall(SYS_timer_settime, timer, TIMER_ABSTIME, &(struct itimerspec){{0}, *soon(CLOCK_REALTIME)}, 0),
               sigwaitinfo(&signals, &info)));
    SHOW(info.si_code == SI_TIMER ? info.si_value.sival_int : -1);
    SHOW(syscall(SYS_timer_getoverrun, timer));
    SHOW(syscall(SYS_timer_delete, timer));
    SHOW(syscall(SYS_timer_delete, timer));
    event.sigev_notify = SIGEV_THREAD_ID;
    event._sigev_un._tid = gettid();
    SHOW(syscall(SYS_timer_create, CLOCK_MONOTONIC, &event, &timer));
    SHOW(syscall(SYS_timer_settime, timer, 0, &(struct itimerspec){{0}, *SHORT}, NULL));
    SHOW(sigwaitinfo(&signals, &info));

    uint64_t count;
    int first = timerfd_create(CLOCK_MONOTONIC, 0), file = dup(first);
    SHOW(timerfd_settime(first, 0, &(struct itimerspec){*SHORT, *SHORT}, NULL) + close(first));
    usleep(7 * SHORT_MS * 1000 / 2);
    SHOW(read(file, &count, 8) == 8 && count >= 3);
    SHOW(timerfd_gettime(file, &setting) + setting.it_interval.tv_nsec);
    usleep(2 * SHORT_MS * 1000);
    SHOW(timerfd_settime(file, 0, &(struct itimerspec){0}, &setting) + setting.it_interval.tv_nsec);
    SHOW(poll(&(struct pollfd){file, POLLIN, 0}, 1, SHORT_MS));
    file = timerfd_create(CLOCK_REALTIME, 0);
    SHOW_SLOW((timerfd_settime(file, TFD_TIMER_ABSTIME, &(struct itimerspec){{0}, *soon(CLOCK_REALTIME)}, NULL),
               read(file, &count, 8) + count));
    SHOW(timerfd_gettime(0, &setting));
}

static void *pause_once(void *result) {
    *(atomic_int *)result = pause();
    return NULL;
}

static void *write_later_without_alarms(void *unused) {
    sigset_t alarms = set_of(SIGALRM);
    pthread_sigmask(SIG_BLOCK, &alarms, NULL);
    while (handled < 3) {
        usleep(1000);
    }
    return write_later(unused);
}

static void signals(void) {
    char bytes[8];
    struct timespec rest;
    sigset_t none, first = set_of(SIGUSR1);
    sigemptyset(&none);
    SHOW(pipe(ends));
    handle(SIGALRM, 0);
    ring_every(SHORT_MS);
    SHOW(nanosleep(LONG, &rest));
    SHOW(rest.tv_sec > 0 && rest.tv_sec <= LONG_S);
    SHOW(read(ends[0], bytes, 8));
    SHOW(poll(NULL, 0, -1));
    SHOW(futex(words, FUTEX_WAIT_PRIVATE, 0, NULL, NULL, 0));
    SHOW(sigtimedwait(&first, NULL, LONG));
    handle(SIGALRM, SA_RESTART);
    SHOW(select(0, NULL, NULL, NULL, NULL));
    SHOW(futex(words, FUTEX_WAIT_PRIVATE, 0, LONG, NULL, 0));
    handled = 0;
    pthread_t thread = start(write_later_without_alarms, NULL);
    SHOW(read(ends[0], bytes, 8));
    ring_every(0);
    pthread_join(thread, NULL);

    handle(SIGUSR1, 0);
    sigprocmask(SIG_SETMASK, &first, NULL);
    handled = 0;
    siginfo_t info = {.si_code = SI_QUEUE};
    SHOW(kill(getpid(), SIGUSR1));
    SHOW_SLOW(nanosleep(SHORT, NULL));
    SHOW(sigsuspend(&none));
    SHOW(syscall(SYS_tkill, gettid(), SIGUSR1));
    SHOW(ppoll(NULL, 0, LONG, &none));
    SHOW(syscall(SYS_rt_sigqueueinfo, getpid(), SIGUSR1, &info));
    SHOW(epoll_pwait(epoll_create1(0), &(struct epoll_event){0}, 1, -1, &none));
    SHOW(handled);
    SHOW(syscall(SYS_rt_tgsigqueueinfo, getpid(), gettid(), SIGUSR1, &info));
    SHOW(sigtimedwait(&first, NULL, &(struct timespec){0}));
    SHOW_SLOW(sigtimedwait(&first, NULL, SHORT));
    sigprocmask(SIG_SETMASK, &none, NULL);
    atomic_int result = 0;
    thread = start(pause_once, &result);
    while (result == 0) {
        pthread_kill(thread, SIGUSR1);
        usleep(1000);
    }
    SHOW(pthread_join(thread, NULL) + -result);
}

// Starts a child that exits with this status after the short time, or never for -1.
static pid_t child_with(int status) {
    pid_t child = syscall(SYS_fork);
    if (child == 0) {
        nanosleep(status < 0 ? LONG : SHORT, NULL);
        syscall(SYS_exit, status);
    }
    return child;
}

static void processes(void) {
    int status;
    siginfo_t info;
    SHOW(wait(&status));
    pid_t lasting = child_with(-1), child = child_with(3);
    SHOW(waitpid(lasting, &status, WNOHANG));
    SHOW(waitpid(child, &status, 0) == child ? WEXITSTATUS(status) : -1);
    SHOW(waitpid(child, &status, 0));
    child_with(4);
    SHOW(waitid(P_ALL, 0, &info, WEXITED | WNOWAIT) + info.si_status);
    SHOW((waitpid(0, &status, 0), WEXITSTATUS(status)));
    SHOW(waitid(P_PID, child_with(5), &info, WEXITED) + info.si_status);
    child_with(6);
    SHOW(waitid(P_PGID, getpgrp(), &info, WEXITED) + info.si_status);
    SHOW(waitid(P_PIDFD, syscall(SYS_pidfd_open, child_with(7), 0), &info, WEXITED) + info.si_status);
    SHOW(syscall(SYS_pidfd_send_signal, syscall(SYS_pidfd_open, lasting, 0), SIGTERM, NULL, 0));
    SHOW((wait(&status), WTERMSIG(status)));
    SHOW(waitid(P_PIDFD, syscall(SYS_pidfd_open, getpid(), 0), &info, WEXITED));
    setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
    SHOW(kill(child_with(-1), SIGABRT));
    SHOW((wait(&status), WTERMSIG(status)));
    if (vfork() == 0) {
        _exit(8);
    }
    SHOW((wait(&status), WEXITSTATUS(status)));
    SHOW(syscall(SYS_clone, CLONE_THREAD, 0, 0, 0, 0));
    SHOW(posix_spawn(&child, "/nowhere", NULL, NULL, (char *[]){"nowhere", NULL}, environ));
    SHOW_SLOW(system("sleep 0.02; head -c 300000 /dev/zero | wc -c; exit 9") >> 8);
    sigset_t none, children = set_of(SIGCHLD);
    sigemptyset(&none);
    handle(SIGCHLD, 0);
    sigprocmask(SIG_BLOCK, &children, NULL);
    child_with(0);
    SHOW(sigsuspend(&none));
    SHOW(handled);
}

static void stops(void) {
    int status;
    struct signalfd_siginfo info;
    sigset_t first = set_of(SIGUSR1);
    sigprocmask(SIG_BLOCK, &first, NULL);
    int file = signalfd(-1, &first, SFD_NONBLOCK);
    SHOW(read(file, &info, sizeof info));
    SHOW(kill(getpid(), SIGUSR1));
    SHOW(poll(&(struct pollfd){file, POLLIN, 0}, 1, -1));
    SHOW(read(file, &info, sizeof info) == sizeof info ? (int)info.ssi_signo : -1);
    SHOW_SLOW(poll(&(struct pollfd){file, POLLIN, 0}, 1, SHORT_MS));

    SHOW(pipe(ends));
    pid_t child = fork();
    if (child == 0) {
        _exit(read(ends[0], &status, 1));
    }
    SHOW(kill(child, SIGSTOP));
    SHOW_SLOW(nanosleep(SHORT, NULL));
    SHOW(write(ends[1], "a", 1));
    SHOW_SLOW(nanosleep(SHORT, NULL));
    SHOW(waitpid(child, &status, WNOHANG));
    SHOW(kill(child, SIGCONT));
    SHOW((wait(&status), WEXITSTATUS(status)));
}

static struct sockaddr_in server;
#define SERVER (struct sockaddr *)&server, sizeof server

// Listens on a free port of localhost, and puts its address into `server`.
static int listen_anywhere(void) {
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    server = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    SHOW(bind(listener, SERVER));
    SHOW(listen(listener, 8));
    SHOW(getsockname(listener, (struct sockaddr *)&server, &(socklen_t){sizeof server}));
    return listener;
}

// Makes `ends` a new connection.
static void connect_to(int listener) {
    ends[1] = socket(AF_INET, SOCK_STREAM, 0);
    SHOW(connect(ends[1], SERVER));
    SHOW((ends[0] = accept(listener, NULL, NULL)) > 0);
}

static int option(int socket, int level, int name) {
    int value;
    return getsockopt(socket, level, name, &value, &(socklen_t){sizeof value}) == 0 ? value : -1;
}

static int await_event(int socket, short events) {
    struct pollfd entry = {socket, events, 0};
    return poll(&entry, 1, -1) == 1 ? entry.revents & events : -1;
}

static void connections(void) {
    struct sockaddr_in own, seen;
    int listener = listen_anywhere(), other = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    SHOW(bind(other, SERVER));
    SHOW(getpeername(other, (struct sockaddr *)&seen, &(socklen_t){sizeof seen}));
    SHOW(accept(other, NULL, NULL));
    SHOW(option(listener, SOL_SOCKET, SO_ACCEPTCONN));
    SHOW(option(other, SOL_SOCKET, SO_DOMAIN));
    SHOW(option(other, SOL_SOCKET, SO_TYPE));
    SHOW(setsockopt(other, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)));
    SHOW(option(other, IPPROTO_TCP, TCP_NODELAY));
    SHOW_SLOW(poll(&(struct pollfd){listener, POLLIN, 0}, 1, SHORT_MS));
    SHOW(connect(other, SERVER) == 0 || errno == EINPROGRESS);
    SHOW(await_event(other, POLLOUT));
    SHOW(option(other, SOL_SOCKET, SO_ERROR));
    SHOW(await_event(listener, POLLIN));
    int accepted = accept4(listener, (struct sockaddr *)&seen, &(socklen_t){sizeof seen}, SOCK_NONBLOCK);
    SHOW(getsockname(other, (struct sockaddr *)&own, &(socklen_t){sizeof own}));
    SHOW(own.sin_port == seen.sin_port && own.sin_addr.s_addr == seen.sin_addr.s_addr);
    SHOW(read(accepted, &own, 1));
    SHOW(fcntl(listener, F_SETFL, O_NONBLOCK));
    SHOW(accept(listener, NULL, NULL));
    SHOW(close(listener));
    SHOW(connect(socket(AF_INET, SOCK_STREAM, 0), SERVER));
    other = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    SHOW(connect(other, SERVER));
    SHOW(await_event(other, POLLOUT));
    SHOW(option(other, SOL_SOCKET, SO_ERROR));
    SHOW(option(other, SOL_SOCKET, SO_ERROR));
}

static void streams(void) {
    static unsigned char sent[1 << 20], received[1 << 20];
    int listener = listen_anywhere(), waiting;
    signal(SIGPIPE, SIG_IGN);
    connect_to(listener);
    SHOW_WOKEN(recv(ends[0], received, 100, MSG_PEEK));
    SHOW(ioctl(ends[0], FIONREAD, &waiting) + waiting);
    SHOW(read(ends[0], received, 100));
    for (size_t position = 0; position < sizeof sent; position++) {
        sent[position] = position % 251;
    }
    pthread_t writer = start(write_much, sent);
    for (size_t total = 0; total < sizeof received;) {
        total += read(ends[0], received + total, sizeof received - total);
    }
    SHOW(pthread_join(writer, NULL) + memcmp(sent, received, sizeof sent));

    puts("half closed");
    SHOW(shutdown(ends[1], SHUT_WR));
    SHOW(read(ends[0], received, 100));
    SHOW(write(ends[0], "reply", 5));
    SHOW(close(ends[0]));
    SHOW(read(ends[1], received, 100));
    SHOW(read(ends[1], received, 100));

    puts("closed with data that was not read");
    connect_to(listener);
    SHOW(write(ends[1], "a", 1));
    SHOW(await_event(ends[0], POLLIN));
    SHOW(close(ends[0]));
    SHOW(read(ends[1], received, 100));
    SHOW(write(ends[1], "a", 1));

    puts("aborted");
    connect_to(listener);
    SHOW(setsockopt(ends[0], SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger)));
    SHOW(close(ends[0]));
    SHOW(read(ends[1], received, 100));
}

static void socket_limits(void) {
    static char bytes[1 << 12];
    struct timeval timeout = {0, 2 * SHORT_MS * 1000};
    int listener = listen_anywhere(), sent = 0;
    SHOW(setsockopt(listener, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout));
    connect_to(listener);
    SHOW_SLOW(read(ends[0], bytes, 1));
    while (sent < 1000 && send(ends[1], bytes, 10, MSG_DONTWAIT) == 10) {
        sent++;
    }
    SHOW(sent);
    SHOW(setsockopt(ends[1], SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout));
    while (write(ends[1], bytes, sizeof bytes) > 0) {
    }
    puts(strerror(errno));

    puts("a closed connection keeps its address");
    listener = listen_anywhere();
    connect_to(listener);
    SHOW(close(listener) + close(ends[0]) + read(ends[1], bytes, 1) + close(ends[1]) + nanosleep(SHORT, NULL));
    SHOW(bind(socket(AF_INET, SOCK_STREAM, 0), SERVER));
}

static void machine(void) {
    uint64_t numbers[2] = {0};
    cpu_set_t cores;
    SHOW(syscall(SYS_getrandom, numbers, 8, 0));
    SHOW(read(open("/dev/urandom", O_RDONLY), numbers + 1, 8));
    SHOW(numbers[0] != 0 && numbers[1] != 0 && numbers[0] != numbers[1]);
    SHOW(syscall(SYS_getrandom, NULL, 8, 0));
    SHOW(sched_getaffinity(0, sizeof cores, &cores) == 0 && CPU_ISSET(sched_getcpu(), &cores));
    SHOW(syscall(SYS_sched_getaffinity, 0, 1, &cores));
    SHOW(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0) > 0);
    SHOW(socket(AF_INET, SOCK_DGRAM, 0) > 0);
    struct mmsghdr message = {.msg_hdr = {.msg_iov = &(struct iovec){numbers, 8}, .msg_iovlen = 1}};
    SHOW(socketpair(AF_UNIX, SOCK_DGRAM, 0, ends));
    SHOW(send(ends[0], numbers, 8, 0) + sendmsg(ends[0], &message.msg_hdr, 0) + sendmmsg(ends[0], &message, 1, 0));
    // A kernel may lack these, and callers must expect that.
    SHOW(syscall(SYS_rseq, NULL, 0, 0, 0) < 0);
    SHOW(syscall(SYS_io_uring_setup, 0, NULL) < 0);
}

static void *print_in_turns(void *name) {
    for (int turn = 0; turn < 20; turn++) {
        putchar(*(char *)name);
        gettid();
    }
    return NULL;
}

// Prints what differs between two runs on the real kernel.
static void chances(void) {
    uint64_t number;
    syscall(SYS_getrandom, &number, 8, 0);
    printf("%lx %lx\n", number, *(uint64_t *)getauxval(AT_RANDOM));
    printf("%d %p %p %ld\n", getpid(), (void *)&number, malloc(1), now_ms());
    pthread_t other = start(print_in_turns, "a");
    print_in_turns("b");
    pthread_join(other, NULL);
}

static void spin(void) {
    for (volatile int turns = 0;; turns++) {
    }
}

static void block(void) {
    int lock = open("lock", O_CREAT | O_RDWR, 0600);
    syscall(SYS_flock, lock, LOCK_EX);
    syscall(SYS_flock, open("lock", O_RDWR), LOCK_EX);
}

static void serve(void) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    SHOW(bind(socket(AF_INET, SOCK_STREAM, 0), (struct sockaddr *)&address, sizeof address));
}

static void send_datagram(void) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    SHOW(sendto(socket(AF_INET, SOCK_DGRAM, 0), "", 0, 0, (struct sockaddr *)&address, sizeof address));
}

static void call(void) {
    SHOW(mknod("server", S_IFSOCK | 0600, 0));
    SHOW(connect(socket(AF_UNIX, SOCK_STREAM, 0), &(struct sockaddr){AF_UNIX, "server"}, sizeof(struct sockaddr)));
}

int main(int count, char **arguments) {
    struct {
        const char *name;
        void (*run)(void);
    } groups[] = {
        {"clocks", clocks},   {"futexes", futexes}, {"reads", reads},         {"polls", polls},
        {"timers", timers},   {"signals", signals}, {"processes", processes}, {"machine", machine},
        {"chances", chances}, {"spin", spin},       {"block", block},         {"serve", serve},
        {"call", call},       {"files", files},     {"readings", readings},   {"stops", stops},
        {"streams", streams}, {"datagram", send_datagram}, {"connections", connections},
        {"socket-limits", socket_limits},
    };
    setvbuf(stdout, NULL, _IONBF, 0);
    for (size_t position = 0; count == 2 && position < sizeof groups / sizeof *groups; position++) {
        if (strcmp(groups[position].name, arguments[1]) == 0) {
            groups[position].run();
            return 0;
        }
    }
    return 2;
}
