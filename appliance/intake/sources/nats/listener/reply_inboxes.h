// The subscriptions of one connection to a NATS listener. They receive only the replies to that connection's requests.
// Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast {

class ReplyInboxes {
 public:
  // A client with old-style requests has one subscription for each. The bytes are those of subjects and ids.
  static constexpr std::size_t kMaxCount = 1024, kMaxBytes = std::size_t{64} << 10;

  // False beyond the limits. An id that is in use keeps its subscription.
  bool subscribe(std::string pattern, std::string sid);
  // Ends the subscription once it has received `messages` in all.
  void unsubscribe(std::string_view sid, std::uint64_t messages);
  bool receives(std::string_view subject) const;
  // Appends a MSG, or with `headers` an HMSG, for each subscription that matches.
  void deliver(std::string_view subject, std::string_view headers, std::string_view payload, std::string& output);

 private:
  // Bounds the output that one request can cause.
  static constexpr std::size_t kMaxCopies = 4;

  struct Inbox {
    std::string pattern, sid;
    std::uint64_t received = 0, limit = UINT64_MAX;
  };

  void remove_ended();

  std::vector<Inbox> inboxes_;
  std::size_t bytes_ = 0;
};

}  // namespace holdfast
