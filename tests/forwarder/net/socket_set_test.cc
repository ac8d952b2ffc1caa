#include "forwarder/net/socket_set.h"

#include <dlfcn.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/resource.h>

#include <atomic>
#include <cerrno>
#include <future>

#include "forwarder/clients/nats/nats_connection.h"
#include "forwarder/net/slowest_link.h"
#include "forwarder/targets/sql/model/sql_session.h"
#include "spool/fs/posix_file.h"
#include "tests/support/net/odd_peer.h"
#include "tests/support/patience.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

std::function<void()> after_nats_handshake;  // called once

sockaddr_in address_of(const OddPeer& peer) {
  const std::string url = peer.url();
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  address.sin_port = htons(static_cast<std::uint16_t>(std::stoi(url.substr(url.rfind(':') + 1))));
  return address;
}

// Empty if the connect fails.
Descriptor connect_to(const OddPeer& peer) {
  const sockaddr_in address = address_of(peer);
  Descriptor socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (::connect(socket.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) return Descriptor();
  return socket;
}

bool can_send(const Descriptor& socket) {
  return socket && ::send(socket.get(), "x", 1, MSG_NOSIGNAL) == 1;
}

NatsOptions nats_options(const std::string& url, Nanoseconds limit) {
  NatsOptions options;
  options.url = url;
  options.connect_limit = limit;
  return options;
}

TEST(SocketSet, CountsAndShutsDownOnlyTheConnectionsOfItsScope) {
  const OddPeer peer("hello");
  const auto before = connect_to(peer);
  const auto sockets = std::make_shared<SocketSet>();
  const ConnectScope scope(sockets);
  EXPECT_FALSE(sockets->connected());
  EXPECT_FALSE(sockets->ended());
  const auto first = connect_to(peer), second = connect_to(peer);
  const auto of_another_thread = std::async(std::launch::async, [&] { return connect_to(peer); }).get();
  EXPECT_TRUE(eventually([&] { return sockets->counters().received == 10; }));
  const std::uint64_t acknowledged = sockets->counters().acknowledged;
  ASSERT_TRUE(can_send(first));
  EXPECT_TRUE(eventually([&] { return sockets->counters().acknowledged == acknowledged + 1; }));
  EXPECT_TRUE(sockets->connected());
  EXPECT_FALSE(sockets->ended());

  sockets->shut_down();
  EXPECT_TRUE(sockets->ended());
  EXPECT_FALSE(can_send(first));
  EXPECT_FALSE(can_send(second));
  EXPECT_TRUE(can_send(before));
  EXPECT_TRUE(can_send(of_another_thread));
}

TEST(SocketSet, ClosedSocket_IsCountedUntilTheSetIsSealed) {
  const OddPeer peer("hello");
  const auto sockets = std::make_shared<SocketSet>();
  const ConnectScope scope(sockets);
  auto closed = connect_to(peer);
  ASSERT_TRUE(closed);
  const int number = closed.get();
  EXPECT_TRUE(sockets->holds(number));
  closed = Descriptor();
  EXPECT_FALSE(sockets->holds(number));
  const auto open = connect_to(peer);  // usually with the same number
  EXPECT_TRUE(eventually([&] { return sockets->counters().received == 10; }));

  sockets->seal();
  EXPECT_EQ(sockets->counters().received, 5U);
  EXPECT_TRUE(can_send(open));
  EXPECT_FALSE(connect_to(peer));
}

TEST(SocketSet, OuterObserver_SeesAndRefusesConnections) {
  const OddPeer peer("");
  const auto outer = std::make_shared<SocketSet>();
  const ConnectScope scope(std::make_shared<SocketSet>(outer));
  const auto socket = connect_to(peer);
  EXPECT_TRUE(can_send(socket));
  outer->abandon();
  EXPECT_FALSE(can_send(socket));
  EXPECT_FALSE(connect_to(peer));
}

TEST(SocketSet, LackOfDescriptors_IsNotReportedAsAnUnreachableNetwork) {
  const OddPeer peer("");
  const sockaddr_in address = address_of(peer);
  const auto sockets = std::make_shared<SocketSet>();
  const ConnectScope scope(sockets);
  const Descriptor socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const auto connect_errno = [&] {
    return ::connect(socket.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0 ? 0 : errno;
  };
  rlimit usual{};
  ASSERT_EQ(::getrlimit(RLIMIT_NOFILE, &usual), 0);
  // Every lower number is in use.
  const rlimit exhausted{static_cast<rlim_t>(socket.get()) + 1, usual.rlim_max};
  ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &exhausted), 0);
  const int without_descriptors = connect_errno();
  ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &usual), 0);
  EXPECT_EQ(without_descriptors, EMFILE);

  sockets->seal();
  errno = EMFILE;  // left by an earlier call
  const int when_refused = connect_errno();
  EXPECT_EQ(when_refused, ENETUNREACH);
}

TEST(NatsConnect, InheritedConnectionToTheSameServer_IsNeverTaken) {
  const OddPeer peer(info_line());
  const auto inherited = connect_to(peer);
  EXPECT_FALSE(NatsConnection::connect(nats_options(peer.url(), 200ms)).ok());
  EXPECT_TRUE(can_send(inherited));
}

TEST(NatsConnect, Cancellation_DoesNotEndAnotherConnectToTheSameServer) {
  NatsServer server;
  server.freeze();
  const auto start = [&](const std::stop_token& stop) {
    const auto sockets = std::make_shared<SocketSet>();
    auto result = std::async(std::launch::async, [&server, sockets, stop] {
      const ConnectScope scope(sockets);
      return NatsConnection::connect(nats_options(server.url(), 60s), {}, stop).ok();
    });
    EXPECT_TRUE(eventually([&] { return sockets->connected(); }));
    return result;
  };
  std::stop_source stop;
  auto cancelled = start(stop.get_token());
  auto other = start({});
  stop.request_stop();
  EXPECT_FALSE(cancelled.get());
  server.thaw();
  EXPECT_TRUE(other.get());
}

TEST(NatsConnect, CancellationAsTheHandshakeFinishes_ReturnsNoDeadConnection) {
  const NatsServer server;
  const auto sockets = std::make_shared<SocketSet>();
  const ConnectScope scope(sockets);
  std::stop_source stop;
  after_nats_handshake = [stop, sockets]() mutable {
    stop.request_stop();
    // Limit: below the connect timeout.
    EXPECT_TRUE(eventually([&] { return sockets->ended(); }, std::chrono::seconds(20)));
  };
  EXPECT_FALSE(NatsConnection::connect(nats_options(server.url(), 60s), {}, stop.get_token()).ok());
}

TEST(NatsConnect, LimitGrows_OnlyIfTheServerWasRespondingButTooSlow) {
  int factor = 1;
  const auto fails = [&](const OddPeer& peer, Nanoseconds limit) {
    return !NatsConnection::connect(nats_options(peer.url(), limit), {}, {}, &factor).ok();
  };
  EXPECT_TRUE(fails(OddPeer(""), 50ms));
  EXPECT_TRUE(fails(OddPeer(info_line(), OddPeer::Manner::hangs_up), 2min));
  EXPECT_EQ(factor, 1);

  const OddPeer slow(info_line());
  for (const int next : {2, 4, kSlowHandshakeFactor}) {
    const int former = factor;
    const auto began = std::chrono::steady_clock::now();
    ASSERT_TRUE(eventually([&] { return fails(slow, 100ms) && factor != former; }));
    EXPECT_GE(std::chrono::steady_clock::now() - began, former * 90ms);
    EXPECT_EQ(factor, next);
  }
}

TEST(SqlSession, CallThatIsLeftBehind_IsEndedAndCannotConnectAgain) {
  const auto peer = std::make_shared<OddPeer>("");
  const auto ended = std::make_shared<std::atomic<bool>>(false);
  const std::stop_source stop;
  const auto hang = [=](const SqlServer&, const std::string&, const SqlPassword&, Moment) {
    const auto socket = connect_to(*peer);
    std::stop_source(stop).request_stop();
    char byte = 0;
    *ended = socket && ::recv(socket.get(), &byte, 1, 0) <= 0 && !connect_to(*peer);
    return Result<std::unique_ptr<SqlConnection>>(Error{ErrorKind::unavailable, "closed"});
  };
  SqlServer server;
  server.connect_limit = 60s;
  EXPECT_FALSE(session_opener(server, hang, false)(stop.get_token()).ok());
  // Limit: below the connect timeout.
  EXPECT_TRUE(eventually([&] { return ended->load(); }, std::chrono::seconds(20)));
}

}  // namespace

// Wraps the library's function, which is the last call of each connection attempt.
extern "C" void nats_ReleaseThreadMemory() {
  if (after_nats_handshake) std::exchange(after_nats_handshake, nullptr)();
  reinterpret_cast<void (*)()>(::dlsym(RTLD_NEXT, "nats_ReleaseThreadMemory"))();
}

}  // namespace holdfast
