#include "forwarder/clients/http/curl_sockets.h"

#include <gtest/gtest.h>

#include <memory>

#include "tests/support/net/odd_peer.h"
#include "tests/support/patience.h"

namespace holdfast {
namespace {

// The peer hangs up between libcurl's connect() and its first check of the socket.
TEST(CurlSockets, PeerThatHangsUpBeforeTheConnectionIsChecked_IsNoFailedConnect) {
  ASSERT_TRUE(initialize_curl());
  CurlSockets sockets;
  const std::unique_ptr<CURLM, decltype(&curl_multi_cleanup)> multi(curl_multi_init(), curl_multi_cleanup);
  const CurlHandle handle;
  int running = 0;
  {
    const OddPeer peer("", OddPeer::Manner::hangs_up);
    CurlOptions options(handle.get());
    options.text(CURLOPT_URL, peer.url("https"));
    options.set(CURLOPT_PROXY, "");
    ASSERT_TRUE(options.good() && sockets.follow(handle.get()));
    ASSERT_EQ(curl_multi_add_handle(multi.get(), handle.get()), CURLM_OK);
    ASSERT_EQ(curl_multi_perform(multi.get(), &running), CURLM_OK);
    ASSERT_TRUE(eventually([&] { return peer.accepted() == 1; }));
  }
  sockets.end_half_closed();
  ASSERT_TRUE(eventually([&] { return curl_multi_perform(multi.get(), &running) == CURLM_OK && running == 0; }));
  const CURLMsg* message = curl_multi_info_read(multi.get(), &running);
  ASSERT_NE(message, nullptr);
  EXPECT_EQ(fault_of_curl(message->data.result, false), HttpFault::tls) << curl_easy_strerror(message->data.result);
}

}  // namespace
}  // namespace holdfast
