#include "forwarder/net/own_socket.h"

#include <gtest/gtest.h>

#include "tests/support/net/http_connection.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {
namespace {

TEST(OwnSocket, InheritedConnectionToTheSameServer_IsNeverTaken) {
  const NatsServer server;
  const HttpConnection inherited(server.port());
  PeerAddress peer;
  socklen_t size = sizeof peer.address;
  ASSERT_EQ(::getpeername(inherited.descriptor(), reinterpret_cast<sockaddr*>(&peer.address), &size), 0);
  EXPECT_TRUE(hold_socket_to(peer).connected());
  ignore_inherited_sockets();
  EXPECT_FALSE(hold_socket_to(peer).connected());
  const HttpConnection own(server.port());
  EXPECT_TRUE(hold_socket_to(peer).connected());
}

}  // namespace
}  // namespace holdfast
