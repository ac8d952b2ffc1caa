// The worlds of the HTTP target: an endpoint that knows records by their keys, and three ways to send to it.
#pragma once

#include "forwarder/targets/http/http_target.h"
#include "tests/forwarder/targets/target_worlds.h"
#include "tests/support/servers/http_inbox.h"

namespace holdfast {

inline HttpTargetOptions http_options(const std::string& url, HttpInbox::Takes takes = HttpInbox::Takes::raw) {
  HttpTargetOptions options;
  options.site = "truck-07";
  options.url = url;
  options.client.https_only = false;
  options.client.deadline = std::chrono::minutes(2);  // a test that waits for it has failed
  if (takes != HttpInbox::Takes::raw) options.body = HttpBody::envelope;
  if (takes == HttpInbox::Takes::batch) options.batch = 7;
  return options;
}

class HttpWorld : public TargetWorld {
 public:
  explicit HttpWorld(HttpInbox::Takes takes) : takes_(takes), inbox_(takes) {}

  std::unique_ptr<Target> target() override {
    HttpTargetOptions options = http_options(inbox_.url(), takes_);
    options.client.deadline = timeout();
    options.client.window = request_window(options.client.window);
    return std::make_unique<HttpTarget>(options);
  }
  std::multimap<std::string, std::string> upstream() override { return inbox_.held(); }
  // 422 says that it does not take the record, and not why; the verdicts of a batch do.
  bool tells_conflicts() const override { return takes_ == HttpInbox::Takes::batch; }
  void break_upstream() override { inbox_.stub().stop(); }
  void repair_upstream() override { inbox_.stub().start(); }
  bool hang(Target&) override {
    StubAnswer nothing;
    nothing.manner = Manner::hang;
    inbox_.answer_all(nothing);
    return true;
  }
  bool hang_on_subject() override {
    inbox_.stub().answer_with([](const StubRequest& request) {
      const bool hangs = (request.header("holdfast-subject") + request.body).find(kHangingSubject) != std::string::npos;
      return StubAnswer{204, {}, "", {}, hangs ? Manner::hang : Manner::whole};
    });
    return true;
  }

 private:
  const HttpInbox::Takes takes_;
  HttpInbox inbox_;
};

}  // namespace holdfast
