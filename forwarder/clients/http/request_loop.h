// The request loop of one Target::deliver call, for all target types that use HTTP. It decides which records go into
// the next request and when the call stops sending. A type derives from it, builds requests and judges responses.
//
// - Urgent records start first. A slow request is no barrier: a few spare slots, within `in_flight`, let urgent and
//   small records pass it. They stay unused while small requests are being answered.
// - After several temporary refusals in a row, the waiting records are reported with the same outcome, as unsent.
// - On a metered uplink, requests go one at a time until one has been answered, and again after a refusal.
// - With a pace, each record of each request counts, and the call waits until the next one is due.
// - A record that no request has carried is noted as unsent, before its report if it gets one.
//
// Threads: the one that calls deliver.
#pragma once

#include <any>
#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <variant>
#include <vector>

#include "forwarder/clients/http/batch_size_limit.h"
#include "forwarder/clients/http/http_client.h"
#include "forwarder/clients/http/last_record_gate.h"
#include "forwarder/clients/send_pace.h"
#include "forwarder/send_queue.h"

namespace holdfast {

// The base of targets that use RequestLoop.
class RequestTarget : public Target {
 protected:
  // Ends a call that can send nothing.
  Result<void> hold_all(std::span<const Delivery> window, const Report& report, const Outcome& hold) const;

 private:
  friend class RequestLoop;
};

class RequestLoop {
 public:
  virtual ~RequestLoop() = default;

  // The whole call. `client` is an HttpClient, or has its carry().
  template <class Client>
  Result<void> run(Client& client) {
    return finish(send(client));
  }

 protected:
  using Places = std::vector<std::size_t>;  // in the window
  using RequestOrOutcome = std::variant<HttpRequest, Outcome>;

  struct Options {
    std::size_t in_flight = 1;
    std::size_t batch = 1;  // records in a request
    // Required if batch > 1, and called once for each record. Records with equal keys may share a request, in their
    // order, even if others lie between them. One without a key goes alone, and no record of its subject passes it.
    std::function<std::optional<std::string>(const Delivery&)> batch_key = {};
    // Whether records that are sent again go on after a pause or a hold, unless the server has asked for a wait.
    bool finishes_started = false;
    const char* (*fault_text)(HttpFault) = http_fault_text;
    // A subject is in one request at a time. When a record fails, those that follow it are reported too.
    bool keep_order = false;
    BatchSizeLimit* size_limit = nullptr;  // for shrinks_after(); it outlives the call
    SendPace* pace = nullptr;              // likewise; it needs wait_for_pace()
  };

  RequestLoop(const RequestTarget& target, std::span<const Delivery> window, const Report& report, Options options);

  // The request for these records, or the outcome of them all if they cannot be sent.
  virtual RequestOrOutcome request(const Places& places) = 0;
  // Must settle each record, send it again, or split the batch.
  virtual void judge(const Places& places, const HttpResponse& response) = 0;
  // Whether judge() gets the response. If not, the loop reports the records, or keeps them if the request never left.
  virtual bool is_answer(const HttpResponse& response) const;
  // False if the open request that begins with this record only asks about it.
  virtual bool can_store(std::size_t /*place*/) { return true; }
  // May lower the number of concurrent requests.
  virtual void limit_capacity(HttpCapacity& /*capacity*/) const {}
  // Must make the client ask for the next request within `wait`, even if no other is open.
  virtual void wait_for_pace(Nanoseconds /*wait*/) {}

  const Delivery& delivery(std::size_t place) const { return window_[place]; }
  // Holds one value, such as a request's body, until the record at `place` is reported or the value is replaced.
  template <class T>
  T& keep(std::size_t place, T value) {
    return entries_[place].kept.emplace<T>(std::move(value));
  }
  template <class T>
  T* kept(std::size_t place) {
    return std::any_cast<T>(&entries_[place].kept);
  }

  // Reports the records of a request, and applies its outcome to the call: see react_to().
  void conclude(const Places& places, const Outcome& outcome);
  // Reports one record, and nothing more.
  void settle(std::size_t place, const Outcome& outcome);
  // A hold of the target stops the call. A retry pauses it: at once if `throttled`, otherwise after several.
  void react_to(const Outcome& outcome);
  // These records need a further request, which precedes new records of the same urgency.
  void send_again(Places places);
  // Sends a rejected batch again in halves, or as single records if many of them seem to be affected.
  void split(const Places& places);
  // Call it with each response. Returns true if it sends the records again, in smaller batches.
  bool shrinks_after(const Places& places, bool is_forbidden);
  // Takes no further records. finish() reports the remaining ones with the hold that asks for the longest wait.
  void stop(const Outcome& hold);
  bool is_failing() const { return hold_ || paused_ || no_contact_; }
  std::size_t reported() const { return reported_; }

  // The two steps of run(), for a type that sends in several passes.
  template <class Client>
  Result<void> send(Client& client) {
    return client.carry([this](const HttpCapacity& capacity) { return next(capacity); },
                        [this](std::size_t tag, const HttpResponse& response) { ended(tag, response); });
  }
  Result<void> finish(const Result<void>& sent);

 private:
  using Time = std::chrono::steady_clock::time_point;
  struct Entry {
    bool sent = false;  // a request with the record may have arrived
    bool may_be_stored = false;
    std::optional<std::string> batch_key;
    std::any kept;
    std::shared_ptr<std::size_t> allowance;  // the bytes that the parts of its rejected batch may still waste
  };
  struct Request {
    Places places;
    Time began;
    std::size_t bytes = 0;           // of payloads
    std::size_t answers_before = 0;  // to any request, when it began
    bool urgent = false;
    std::size_t body_bytes = 0;

    bool is_large() const { return bytes >= kLargeRecordBytes; }
    bool is_slow(Time now) const;
  };
  struct NoContact {
    HttpFault fault = HttpFault::other;
    Time since, latest;
  };
  enum class Slot : std::uint8_t { none, small, any };

  std::optional<HttpRequest> next(HttpCapacity capacity);
  void ended(std::size_t tag, const HttpResponse& response);
  void unanswered(const Request& request, const HttpResponse& response);
  Places take(const HttpCapacity& capacity);
  Places take_due(const HttpCapacity& capacity, Time now);
  void extend(std::span<const Delivery> window);
  void grow(const HttpCapacity& capacity, Time now, bool has_none_to_send);
  Slot slot_for(bool urgent, const HttpCapacity& capacity, Time now) const;
  bool outlasts_lost_contact() const;
  std::size_t records_due();
  Places take_resumed(bool urgent, Slot slot, std::size_t most_records);
  Places take_waiting(bool urgent, Slot slot, std::size_t most_records);
  std::size_t payload_bytes(const Places& places) const;
  std::size_t batch_size_at(std::size_t place) const;
  std::size_t most_batch_size() const {
    return settings_.size_limit != nullptr ? settings_.size_limit->most() : SIZE_MAX;
  }
  void pause(const Outcome& outcome);
  void report(std::size_t place, const Outcome& outcome);
  Places take_remaining(bool resumed_too);
  std::set<std::string_view> busy_subjects() const;
  void report_successors();
  const std::string& subject_at(std::size_t place) const { return window_[place].record->order_subject(); }

  const RequestTarget& owner_;
  const Options settings_;
  const bool metered_ = on_metered_uplink();
  std::span<const Delivery> window_;
  const Report& report_;

  SendQueue waiting_;
  LastRecordGate last_records_{owner_.caller()};
  bool keeps_last_back_ = false;           // in the latest search for a request
  std::map<std::size_t, Places> resumed_;  // by first place
  std::map<std::size_t, Request> open_;    // by first place, which is the request's tag
  std::deque<Entry> entries_;              // by place
  Time grown_at_ = std::chrono::steady_clock::now();
  Time next_answer_by_;  // if small requests go on as before
  bool answers_are_slow_ = false;
  bool has_free_connection_ = false;  // for certain: an answer has just come
  std::size_t reported_ = 0, answers_ = 0;
  std::size_t refusals_ = 0;  // since a record was last accepted
  bool paused_ = false;
  std::map<std::string, Outcome> failed_subjects_;  // with keep_order, until report_successors()
  std::optional<Outcome> hold_;
  std::optional<NoContact> no_contact_;  // until the next response
};

}  // namespace holdfast
