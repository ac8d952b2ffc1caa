// Checks that connect_hook_is_active() tells the truth: libpq's connection must pass the hook exactly if it says so.
// Built with the flags that distributions add. The argument is the expected result, "active" or "bypassed".
#include <libpq-fe.h>
#include <netinet/in.h>
#include <unistd.h>

#include <iostream>
#include <string>

#include "forwarder/net/connect_hook.h"

namespace {

struct RefusingObserver : holdfast::ConnectObserver {
  bool admit_connection(int /*fd*/, const holdfast::PeerAddress& /*peer*/) override {
    called = true;
    return false;
  }
  bool is_metered() const override { return false; }

  bool called = false;
};

}  // namespace

int main(int argc, char** argv) {
  // A port of our own that does not listen.
  const int closed = ::socket(AF_INET, SOCK_STREAM, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof address;
  auto* generic = reinterpret_cast<sockaddr*>(&address);
  if (argc != 2 || closed < 0 || ::bind(closed, generic, size) != 0 || ::getsockname(closed, generic, &size) != 0)
    return 2;

  const auto observer = std::make_shared<RefusingObserver>();
  const holdfast::ConnectScope scope(observer);
  const std::string server = "host=127.0.0.1 gssencmode=disable port=" + std::to_string(ntohs(address.sin_port));
  PQfinish(PQconnectdb(server.c_str()));
  ::close(closed);

  const bool expected = std::string(argv[1]) == "active", reported = holdfast::connect_hook_is_active();
  std::cout << "reported as active: " << reported << ", called: " << observer->called << '\n';
  return reported == expected && observer->called == expected ? 0 : 1;
}
