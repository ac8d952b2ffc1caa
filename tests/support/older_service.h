// A stand-in for the control socket of an earlier release.
#pragma once

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <string>

namespace holdfast {

// Replies like release 0.7.0 on one connection, and returns all that it was sent.
inline std::string serve_as_older_release(int listening) {
  pollfd ready{listening, POLLIN, 0};
  if (::poll(&ready, 1, 20'000) != 1) return "";
  const int fd = ::accept(listening, nullptr, nullptr);
  std::string all, request;
  for (char byte = 0; ::read(fd, &byte, 1) == 1;) {
    request += byte;
    if (byte != '}') continue;
    const bool is_status = request.starts_with("POST /v1/status ");
    const std::string body =
        is_status ? R"({"version":"0.7.0"})" : R"({"error":{"kind":"not_found","text":"unknown command"}})";
    const std::string response = std::string(is_status ? "HTTP/1.1 200 OK" : "HTTP/1.1 404 Not Found") +
                                 "\r\nContent-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body;
    (void)::send(fd, response.data(), response.size(), MSG_NOSIGNAL);
    all += request;
    request.clear();
  }
  ::close(fd);
  return all;
}

}  // namespace holdfast
