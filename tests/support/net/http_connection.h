// A blocking HTTP/1.1 client on loopback that sends exactly the bytes it is given, so a test can also send bad ones.
#pragma once

#include <string>
#include <string_view>

namespace holdfast {

struct HttpReply {
  int status = 0;  // 0: the connection ended, or nothing came for a minute
  std::string head;
  std::string body;
};

// `headers` are whole lines, each ending in CRLF.
std::string post_request(std::string_view target, std::string_view body, std::string_view headers = "");

class HttpConnection {
 public:
  explicit HttpConnection(int port);
  ~HttpConnection();
  HttpConnection(const HttpConnection&) = delete;
  HttpConnection& operator=(const HttpConnection&) = delete;

  int descriptor() const { return socket_; }
  bool send(std::string_view bytes) const;
  // Whether read() has something to return, without waiting.
  bool has_input() const;
  HttpReply read();
  HttpReply exchange(std::string_view request) {
    send(request);
    return read();
  }

 private:
  bool receive_more();

  int socket_;
  std::string input_;
};

}  // namespace holdfast
