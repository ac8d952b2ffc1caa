// The open sockets of a libcurl multi handle, which must be cleaned up before this is destroyed.
//
// libcurl 7.88 keeps trying to upload after the peer has closed its side. If the peer also stops reading, the request
// would last until its deadline.
//
// Threads: the one that drives the handle.
#pragma once

#include <poll.h>

#include <vector>

#include "forwarder/clients/http/curl_handle.h"

namespace holdfast {

class CurlSockets {
 public:
  // Follows the sockets that this handle opens. Returns false if libcurl refuses an option.
  bool follow(CURL* easy);
  // Makes sending fail on each connection that the peer has closed, once libcurl has read all that came before.
  // Leaves a connection alone while it has nothing to send: libcurl may not have seen yet that it was established, and
  // would report a failed connect.
  void end_half_closed();

 private:
  static curl_socket_t open_socket(void* sockets, curlsocktype purpose, curl_sockaddr* address);
  static int close_socket(void* sockets, curl_socket_t socket);

  std::vector<pollfd> open_;
};

}  // namespace holdfast
