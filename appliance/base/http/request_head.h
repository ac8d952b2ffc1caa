// Collects the request line and the headers of one request, and rewrites what simple clients send into the strict form
// that the HTTP parser accepts:
//
// - a line may end in LF, with any number of CRs before it;
// - the request line may have extra spaces, and spaces inside the target become %20;
// - an absolute target, like http://host/path, becomes its path and query;
// - a later minor version becomes HTTP/1.1.
//
// Header lines are not validated here. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace holdfast {

class RequestHead {
 public:
  enum class State : std::uint8_t {
    incomplete,
    complete,
    too_large,
    malformed,  // the request line
    tls,        // the bytes begin a TLS handshake
  };

  explicit RequestHead(std::size_t max_bytes) : max_bytes_(max_bytes) {}

  // Returns how many bytes it used: all of them while the head stays incomplete. Skip leading_line_ends() first.
  std::size_t add(std::string_view input);
  // Prepares for the next request.
  void clear();

  State state() const { return state_; }
  // Once complete: at most `max_bytes`, with CRLF after each line.
  std::string_view text() const { return text_; }
  // Whether the method is one that sends a body, or the target has a query. Also works for an invalid head.
  bool carries_data() const;

 private:
  void end_line();

  std::size_t max_bytes_;
  State state_ = State::incomplete;
  std::string text_;
  std::size_t line_begin_ = 0;  // in text_
  std::size_t received_ = 0;
};

// The number of CR and LF bytes at the start of `input`. Empty lines may precede a request (RFC 9112, section 2.2).
std::size_t leading_line_ends(std::string_view input);

// Whether `input` starts with a method and a path.
bool starts_like_request(std::string_view input);

// Whether `input` has an LF without a CR before it.
bool has_bare_line_feed(std::string_view input);

}  // namespace holdfast
