// An endpoint as docs/reference/targets/http.md asks for one: it knows records by their keys, takes each once, says
// that it had one already, refuses other content under a key that it has, and tells what it holds (verify_url). Or one
// that does not keep to that. Over HttpStub; its memory outlives stop().
#pragma once

#include <map>
#include <mutex>
#include <set>
#include <string>

#include "tests/support/servers/http_stub.h"

namespace holdfast {

class HttpInbox {
 public:
  enum class Takes { raw, envelope, batch };
  enum class Keeps {
    each_once,
    each_time,  // ignores the key
    nothing,    // confirms all the same
    altered,    // something else than what it confirms; tells that when it is asked
  };
  explicit HttpInbox(Takes takes, Keeps keeps = Keeps::each_once);

  HttpStub& stub() { return stub_; }
  std::string url() const { return stub_.url(); }
  std::string verify_url() const { return stub_.url("/held"); }
  // What it holds: payloads by key; of envelopes in base64, with "base64:" before it.
  std::multimap<std::string, std::string> held() const;
  // As often as it was sent, whatever came of it.
  std::size_t arrivals(const std::string& key) const;

  // Records with such a payload are refused for good (400; in a batch of several, the batch).
  void refuse(const std::string& payload);
  // Answers this instead, nothing is taken; until well().
  void answer_all(StubAnswer answer);
  void well();

 private:
  enum class Taken { fresh, again, otherwise, refused };
  StubAnswer answer(const StubRequest& request);
  StubAnswer answer_batch(const StubRequest& request);
  StubAnswer verify(const StubRequest& request);
  Taken take(const std::string& key, const std::string& payload);
  std::string kept(const std::string& payload) const;

  const Takes takes_;
  const Keeps keeps_;
  mutable std::mutex mutex_;
  std::multimap<std::string, std::string> held_;
  std::multiset<std::string> arrivals_;
  std::set<std::string> refused_;
  HttpStub stub_;  // last: it calls
};

}  // namespace holdfast
