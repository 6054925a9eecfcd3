// One node of the benchmark `reference` on bare TCP, with the schedule and the output of `marble-bench transport`.
// It has one thread, writes once per peer and tick, and acknowledges the complete messages of each read together.
//
// Usage: mesh PORT PAYLOAD RATE SECONDS PEER_PORT...
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <map>
#include <vector>

namespace {

constexpr int64_t kSecond = 1'000'000'000;

struct Connection {
  bool is_inbound = false;
  std::vector<char> bytes;
  // The number of bytes that were read into the buffer, or written from it.
  size_t done = 0;
};

int64_t Now(clockid_t clock = CLOCK_MONOTONIC) {
  timespec time;
  clock_gettime(clock, &time);
  return time.tv_sec * kSecond + time.tv_nsec;
}

long Check(long result, const char* what) {
  if (result >= 0) return result;
  perror(what);
  exit(1);
}

sockaddr_in Loopback(const char* port) {
  return {AF_INET, htons(atoi(port)), {htonl(INADDR_LOOPBACK)}, {}};
}

void Watch(int poller, int file, uint32_t events) {
  epoll_event event{events, {.fd = file}};
  Check(epoll_ctl(poller, EPOLL_CTL_ADD, file, &event), "epoll_ctl");
}

void Configure(int socket) {
  const int on = 1;
  Check(setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on), "setsockopt");
  Check(fcntl(socket, F_SETFL, O_NONBLOCK), "fcntl");
}

void Flush(int socket, Connection& out) {
  if (out.bytes.empty()) return;
  const ssize_t count = send(socket, out.bytes.data() + out.done, out.bytes.size() - out.done, MSG_NOSIGNAL);
  if (count < 0 && errno == EAGAIN) return;
  out.done += Check(count, "send");
  if (out.done < out.bytes.size()) return;
  out.bytes.clear();
  out.done = 0;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc < 6) return fprintf(stderr, "usage: mesh PORT PAYLOAD RATE SECONDS PEER_PORT...\n"), 2;
  setlinebuf(stdout);
  const size_t payload = atol(argv[2]);
  const int64_t rate = atol(argv[3]), tick = std::max(kSecond / 1000, kSecond / rate);
  const int poller = epoll_create1(0), listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
  sockaddr_in address = Loopback(argv[1]);
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  Check(bind(listener, reinterpret_cast<sockaddr*>(&address), sizeof address), "bind");
  Check(listen(listener, 64), "listen");
  Watch(poller, listener, EPOLLIN);
  puts("listening");

  long due;
  if (scanf("%ld", &due) != 1) return fprintf(stderr, "standard input has no start time\n"), 2;
  const int64_t begin = due + kSecond, end = begin + atol(argv[4]) * kSecond;
  std::map<int, Connection> connections;
  std::vector<int> peers;
  for (int index = 5; index < argc; index++) {
    const int peer = peers.emplace_back(socket(AF_INET, SOCK_STREAM, 0));
    address = Loopback(argv[index]);
    Check(connect(peer, reinterpret_cast<sockaddr*>(&address), sizeof address), "connect");
    Configure(peer);
    Watch(poller, peer, EPOLLIN | EPOLLOUT | EPOLLET);
  }
  const int timer = timerfd_create(CLOCK_MONOTONIC, 0);
  const itimerspec schedule{{tick / kSecond, tick % kSecond}, {due / kSecond, due % kSecond}};
  Check(timerfd_settime(timer, TFD_TIMER_ABSTIME, &schedule, nullptr), "timerfd_settime");
  Watch(poller, timer, EPOLLIN);

  std::vector<char> message(payload, 'x');
  std::vector<int64_t> latencies;
  int64_t cpu_at_begin = 0, cpu_at_end = 0, sent_count = 0;
  for (int64_t now; (now = Now()) < end + kSecond / 10;) {
    if (now >= begin && !cpu_at_begin) cpu_at_begin = Now(CLOCK_PROCESS_CPUTIME_ID);
    if (now >= end && !cpu_at_end) cpu_at_end = Now(CLOCK_PROCESS_CPUTIME_ID);
    epoll_event events[32];
    const int event_count = epoll_wait(poller, events, 32, -1);
    for (int index = 0; index < event_count; index++) {
      const int file = events[index].data.fd;
      if (file == listener) {
        const int accepted = Check(accept(listener, nullptr, nullptr), "accept");
        Configure(accepted);
        Watch(poller, accepted, EPOLLIN);
        connections[accepted] = {true, std::vector<char>(std::max<size_t>(payload, 256 << 10))};
      } else if (file == timer) {
        uint64_t tick_count;
        Check(read(timer, &tick_count, sizeof tick_count), "read");
        for (uint64_t number = 0; number < tick_count; number++, due += tick) {
          const int64_t stamp = number == 0 ? Now() : due;
          memcpy(message.data(), &stamp, sizeof stamp);
          for (int64_t left = std::max<int64_t>(1, rate / 1000); left > 0; left--) {
            std::vector<char>& bytes = connections[peers[++sent_count % peers.size()]].bytes;
            bytes.insert(bytes.end(), message.begin(), message.end());
          }
        }
        for (const int peer : peers) Flush(peer, connections[peer]);
      } else if (Connection& link = connections[file]; !link.is_inbound) {
        char acknowledgments[4096];
        if (events[index].events & EPOLLIN) recv(file, acknowledgments, sizeof acknowledgments, 0);
        Flush(file, link);
      } else {
        link.done += Check(recv(file, link.bytes.data() + link.done, link.bytes.size() - link.done, 0), "recv");
        const uint32_t count = link.done / payload;
        if (count == 0) continue;
        now = Now();
        for (uint32_t number = 0; number < count && now >= begin && now < end; number++) {
          int64_t stamp;
          memcpy(&stamp, link.bytes.data() + number * payload, sizeof stamp);
          latencies.push_back(now - stamp);
        }
        link.done -= count * payload;
        memmove(link.bytes.data(), link.bytes.data() + count * payload, link.done);
        Check(send(file, &count, sizeof count, MSG_NOSIGNAL), "send");
      }
    }
  }
  if (!cpu_at_end) cpu_at_end = Now(CLOCK_PROCESS_CPUTIME_ID);
  // The peers may still be sending, so the node stays until its input ends.
  puts("sent");
  while (getchar() != EOF) continue;
  if (latencies.empty()) return fprintf(stderr, "no message has arrived\n"), 1;
  std::sort(latencies.begin(), latencies.end());
  printf("{\"received\": %zu, \"p50_us\": %f, \"p99_us\": %f, \"cpu_seconds\": %f}\n", latencies.size(),
         latencies[latencies.size() / 2] / 1e3, latencies[latencies.size() * 99 / 100] / 1e3,
         (cpu_at_end - cpu_at_begin) / 1e9);
}
