// The least work of a replicated commit: forward the bytes, write and sync them, and answer at a majority.
//
//   floor follower --port P --file F --payload BYTES
//   floor leader   --port P --file F --payload BYTES --first P --second P --sync inline|thread
//   floor client   --port P --payload BYTES --rate N --seconds S --warm-up S
//
// Entries have a fixed size, so a connection carries bare values one way, and 8-byte log positions the other way.
// The servers accept one load on loopback. Every wait blocks in the kernel.

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum { LOG_BYTES = 64 << 20, BUFFER_BYTES = 8 << 20, PAGE_BYTES = 4096, FOLLOWERS = 2, SECOND_NS = 1000000000 };

#define CHECK(call) checked(call, #call)

static char **arguments;
static int64_t payload;
static int log_file;
static char buffer[BUFFER_BYTES];

static int64_t checked(int64_t result, const char *call) {
    if (result < 0) err(1, "%s", call);
    return result;
}

static const char *option(const char *name) {
    for (char **each = arguments; each[0] && each[1]; each += 2)
        if (!strcmp(each[0], name)) return each[1];
    errx(2, "%s is required", name);
}

static double number(const char *name, double least, double most) {
    const char *text = option(name);
    char *end;
    double value = strtod(text, &end);
    if (end == text || *end || !(value >= least && value <= most))
        errx(2, "%s must be between %g and %g", name, least, most);
    return value;
}

// The values of marble-bench: SplitMix64 with the seed 1.
static void fill_buffer(void) {
    uint64_t state = 1;
    for (int offset = 0; offset < BUFFER_BYTES; offset += 8) {
        uint64_t word = state += 0x9e3779b97f4a7c15;
        word = (word ^ word >> 30) * 0xbf58476d1ce4e5b9;
        word = (word ^ word >> 27) * 0x94d049bb133111eb;
        word ^= word >> 31;
        memcpy(buffer + offset, &word, 8);
    }
}

// Connections

static struct sockaddr_in loopback(const char *port_option) {
    uint16_t port = number(port_option, 1, 65535);
    return (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
}

static int without_delay(int connection) {
    CHECK(setsockopt(connection, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)));
    return connection;
}

static int accept_one(void) {
    struct sockaddr_in address = loopback("--port");
    int listener = CHECK(socket(AF_INET, SOCK_STREAM, 0));
    CHECK(bind(listener, (struct sockaddr *)&address, sizeof address));
    CHECK(listen(listener, 1));
    puts("listening");
    fflush(stdout);
    return without_delay(CHECK(accept(listener, NULL, NULL)));
}

static int connect_nonblocking(const char *port_option) {
    struct sockaddr_in address = loopback(port_option);
    int connection = CHECK(socket(AF_INET, SOCK_STREAM, 0));
    CHECK(connect(connection, (struct sockaddr *)&address, sizeof address));
    CHECK(fcntl(connection, F_SETFL, O_NONBLOCK));
    return without_delay(connection);
}

static int64_t bytes_sent(int64_t result) { return result < 0 && errno == EAGAIN ? 0 : checked(result, "send"); }

static int64_t receive(int connection, void *bytes, int64_t capacity) {
    int64_t count = CHECK(read(connection, bytes, capacity));
    if (!count) errx(1, "the peer closed the connection");
    return count;
}

static void send_position(int connection, int64_t position) {
    if (CHECK(write(connection, &position, 8)) != 8) errx(1, "a position was sent in part");
}

// The latest of the positions that have arrived.
static int64_t receive_position(int connection) {
    int64_t positions[1024];
    int64_t count = receive(connection, positions, sizeof positions);
    while (count % 8) {
        CHECK(poll(&(struct pollfd){connection, POLLIN, 0}, 1, -1));
        count += receive(connection, (char *)positions + count, 8 - count % 8);
    }
    return positions[count / 8 - 1];
}

// The log: a ring in one file. A position counts all bytes so far.

static int64_t until_wrap(int64_t position, int64_t count) { return MIN(count, LOG_BYTES - position % LOG_BYTES); }

static int64_t whole_entries(int64_t position) { return position - position % payload; }

// Writes the start of the buffer, and returns the position after it.
static int64_t append(int64_t position, int64_t count) {
    if (CHECK(pwrite(log_file, buffer, count, position % LOG_BYTES)) != count) errx(1, "the disk is full");
    return position + count;
}

// Writes every block, so that no sync has to change the file's size or extents. The writes are as small as the
// entries, because larger ones create large folios, which make small syncs slower.
static void create_log(void) {
    log_file = CHECK(open(option("--file"), O_RDWR | O_CREAT | O_EXCL, 0600));
    if ((errno = posix_fallocate(log_file, 0, LOG_BYTES))) err(1, "posix_fallocate");
    for (int64_t position = 0; position < LOG_BYTES;)
        position = append(position, until_wrap(position, MAX(payload, PAGE_BYTES)));
    CHECK(fsync(log_file));
}

// Servers

static void run_follower(void) {
    create_log();
    int leader = accept_one();
    for (int64_t written = 0, synced = 0;;) {
        written = append(written, receive(leader, buffer, until_wrap(written, BUFFER_BYTES)));
        if (whole_entries(written) == synced) continue;
        CHECK(fdatasync(log_file));
        send_position(leader, synced = whole_entries(written));
    }
}

static void *sync_on_request(void *connection) {
    for (;;) {
        int64_t position = receive_position(*(int *)connection);
        CHECK(fdatasync(log_file));
        send_position(*(int *)connection, position);
    }
    return NULL;
}

// Returns the connection to the thread, or -1 if the leader syncs inline.
static int start_sync_thread(void) {
    if (!strcmp(option("--sync"), "inline")) return -1;
    if (strcmp(option("--sync"), "thread")) errx(2, "--sync must be inline or thread");
    static int pair[2];
    pthread_t thread;
    CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, pair));
    if ((errno = pthread_create(&thread, NULL, sync_on_request, &pair[1]))) err(1, "pthread_create");
    return pair[0];
}

// Answers the entries that two of three logs have synced, and returns the position after them.
static int64_t commit(int client, const int64_t synced[3], int64_t committed) {
    int64_t median = MAX(MIN(synced[0], synced[1]), MIN(MAX(synced[0], synced[1]), synced[2]));
    if (median > committed) send_position(client, median);
    return median;
}

static void run_leader(void) {
    enum { SELF = FOLLOWERS, CLIENT, COUNT };
    create_log();
    struct pollfd peers[COUNT] = {
        {connect_nonblocking("--first"), POLLIN, 0},
        {connect_nonblocking("--second"), POLLIN, 0},
        {start_sync_thread(), POLLIN, 0},
    };
    int client = peers[CLIENT].fd = accept_one();
    int64_t written = 0, requested = 0, committed = 0, sent[FOLLOWERS] = {0}, synced[FOLLOWERS + 1] = {0};
    for (;;) {
        bool has_room = written + BUFFER_BYTES <= MIN(MIN(synced[0], synced[1]), synced[SELF]) + LOG_BYTES;
        peers[CLIENT].events = has_room ? POLLIN : 0;
        for (int each = 0; each < FOLLOWERS; each++) peers[each].events = POLLIN | (sent[each] < written ? POLLOUT : 0);
        CHECK(poll(peers, COUNT, -1));

        for (int each = 0; each <= SELF; each++)
            if (peers[each].revents & ~POLLOUT) synced[each] = receive_position(peers[each].fd);
        committed = commit(client, synced, committed);

        // A follower whose socket was full catches up from the log, and doesn't delay the majority.
        for (int each = 0; each < FOLLOWERS; each++) {
            if (!(peers[each].revents & POLLOUT)) continue;
            off_t offset = sent[each] % LOG_BYTES;
            int64_t count = until_wrap(sent[each], written - sent[each]);
            sent[each] += bytes_sent(sendfile(peers[each].fd, log_file, &offset, count));
        }
        if (peers[CLIENT].revents) {
            int64_t count = CHECK(read(client, buffer, until_wrap(written, BUFFER_BYTES)));
            // The runner reads the CPU times before it stops the servers.
            while (!count) pause();
            for (int each = 0; each < FOLLOWERS; each++)
                if (sent[each] == written) sent[each] += bytes_sent(write(peers[each].fd, buffer, count));
            written = append(written, count);
        }

        if (synced[SELF] < requested || whole_entries(written) == requested) continue;
        requested = whole_entries(written);
        if (peers[SELF].fd >= 0) {
            send_position(peers[SELF].fd, requested);
        } else {
            CHECK(fdatasync(log_file));
            synced[SELF] = requested;
        }
    }
}

// The open-loop client

static int64_t now_ns(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (int64_t)time.tv_sec * SECOND_NS + time.tv_nsec;
}

static int ascending(const void *left, const void *right) {
    double difference = *(const double *)left - *(const double *)right;
    return (difference > 0) - (difference < 0);
}

static void report(double *latencies_us, int64_t count, int64_t total, double seconds) {
    qsort(latencies_us, count, sizeof(double), ascending);
    printf("{\"entries_per_s\": %.1f, \"p50_us\": %.1f, \"p99_us\": %.1f, \"p999_us\": %.1f, \"seconds\": %.3f, "
           "\"payload_bytes\": %" PRId64 ", \"completed\": %" PRId64 ", \"completed_total\": %" PRId64
           ", \"errors\": 0}\n",
           count / seconds, latencies_us[(count - 1) / 2], latencies_us[(count * 99 - 1) / 100],
           latencies_us[(count * 999 - 1) / 1000], seconds, payload, count, total);
}

static void run_client(void) {
    double rate = number("--rate", 1, 1e6), seconds = number("--seconds", 0.001, 3600);
    double warm_up = number("--warm-up", 0, 3600);
    int64_t skipped = rate * warm_up, total = skipped + MAX(rate * seconds, 1), interval_ns = SECOND_NS / rate;
    double *latencies_us = calloc(total, sizeof(double));
    if (!latencies_us) err(1, "calloc");
    // The default slack of 50 µs would count as latency.
    CHECK(prctl(PR_SET_TIMERSLACK, 1UL));
    struct pollfd leader = {.fd = connect_nonblocking("--port")};
    int64_t began = now_ns(), sent = 0, completed = 0;
    while (completed < total) {
        int64_t scheduled = (now_ns() - began) / interval_ns + 1;
        int64_t due = MIN(scheduled, total), offset = sent % BUFFER_BYTES;
        if (sent < due * payload)
            sent += bytes_sent(write(leader.fd, buffer + offset, MIN(due * payload - sent, BUFFER_BYTES - offset)));
        bool is_behind = sent < due * payload;
        int64_t wait_ns = began + due * interval_ns - now_ns();
        struct timespec timeout = {MAX(wait_ns, 0) / SECOND_NS, MAX(wait_ns, 0) % SECOND_NS};
        leader.events = POLLIN | (is_behind ? POLLOUT : 0);
        CHECK(ppoll(&leader, 1, is_behind || due == total ? NULL : &timeout, NULL));
        if (!(leader.revents & ~POLLOUT)) continue;
        int64_t position = receive_position(leader.fd), elapsed_ns = now_ns() - began;
        if (position > sent) errx(1, "the leader acknowledged more than was sent");
        for (; completed < position / payload; completed++)
            latencies_us[completed] = (elapsed_ns - completed * interval_ns) / 1e3;
    }
    double measured = (double)(now_ns() - began) / SECOND_NS - warm_up;
    report(latencies_us + skipped, total - skipped, total, MAX(measured, seconds));
}

int main(int count, char **words) {
    if (count < 2) errx(2, "usage: floor leader|follower|client OPTIONS");
    arguments = words + 2;
    payload = number("--payload", 1, BUFFER_BYTES);
    fill_buffer();
    if (!strcmp(words[1], "leader")) run_leader();
    else if (!strcmp(words[1], "follower")) run_follower();
    else if (!strcmp(words[1], "client")) run_client();
    else errx(2, "unknown role %s; specify leader, follower or client", words[1]);
}
