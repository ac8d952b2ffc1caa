// Decides which records of one Target::deliver call go into the next HTTP request, and when the call stops sending.
// The target builds the requests and judges the responses. Shared by all target types that use HTTP.
//
// - Urgent records start first. A slow request is no barrier: a few spare slots, within `in_flight`, let urgent and
//   small records pass it.
// - After several temporary refusals in a row, the waiting records are reported with the same outcome, as unsent.
// - On a metered uplink, requests go one at a time until one has been answered, and again after a refusal.
// - A record that no request has carried is noted as unsent, before its report if it gets one.
//
// A request's tag is the place of its first record. Threads: the one that calls deliver.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/send_queue.h"

namespace holdfast {

class RequestQueue {
 public:
  using Places = std::vector<std::size_t>;

  struct Options {
    bool urgent_first = true;
    std::size_t in_flight = 1;
    std::size_t batch = 1;  // records in a request
    // Whether a record can join the request that begins with `first`. May be empty.
    std::function<bool(const Delivery& first, const Delivery& other)> can_join = {};
    // Whether resumed records go on after a pause or a hold, unless the server has asked for a wait.
    bool finishes_started = false;
    const char* (*fault_text)(HttpFault) = http_fault_text;
  };

  // `grown` and `unsent` are the target's grown() and note_unsent().
  RequestQueue(Options options, std::span<const Delivery> window, Report report,
               std::function<std::span<const Delivery>(std::span<const Delivery>)> grown, Unsent unsent);

  const Delivery& operator[](std::size_t place) const { return window_[place]; }

  // The records of the next request, which is then open. Empty if none should start now. Also grows the window.
  Places take(const HttpCapacity& capacity);

  // Each open request is closed by one of these three.
  // It got a response. Returns its records, which the caller then settles or resumes.
  Places answered(std::size_t tag, bool carried_records = true);
  // It got no usable response. Its records are reported, or wait again if the request never left.
  void unanswered(std::size_t tag, const HttpResponse& response);
  // Its one record cannot be encoded.
  void not_sent(std::size_t tag, const Outcome& outcome);

  void settle(std::size_t place, const Outcome& outcome);
  // These records need a further request, which precedes new records of the same urgency.
  void resume(Places places);

  // Counts a request that got this retry outcome, and pauses after too many.
  void refused(const Outcome& outcome);
  // Reports the waiting records with `outcome`. Until one is accepted, records that come later go one at a time, and
  // the window grows only while a request is open.
  void pause(const Outcome& outcome);
  // Takes no further records. finish() reports the remaining ones with the hold that asks for the longest wait.
  void stop(const Outcome& hold);
  bool is_failing() const { return hold_ || paused_ || no_contact_; }
  std::size_t reported() const { return reported_; }

  // Ends the call and returns its result. `carried` is that of the client.
  Result<void> finish(const Result<void>& carried);

 private:
  using Time = std::chrono::steady_clock::time_point;
  struct Request {
    Places places;
    Time began;
    std::size_t bytes = 0;           // of payloads
    std::size_t answers_before = 0;  // to any request, when it began
    bool urgent = false;

    bool is_large() const { return bytes >= kLargeRecordBytes; }
    bool is_slow(Time now) const;
  };
  struct NoContact {
    HttpFault fault = HttpFault::other;
    Time since, latest;
  };
  enum class Slot : std::uint8_t { none, small, any };

  void grow(const HttpCapacity& capacity, Time now);
  Slot slot_for(bool urgent, const HttpCapacity& capacity, Time now) const;
  bool outlasts_lost_contact() const;
  Places take_resumed(bool urgent, Slot slot);
  Places take_waiting(bool urgent, Slot slot);
  std::size_t payload_bytes(const Places& places) const;
  Request close(std::size_t tag, bool may_have_arrived);
  Places take_remaining(bool resumed_too);

  const Options options_;
  const bool metered_ = on_metered_uplink();
  std::span<const Delivery> window_;
  const Report report_;
  const std::function<std::span<const Delivery>(std::span<const Delivery>)> grown_;
  const Unsent unsent_;

  SendQueue waiting_;
  std::map<std::size_t, Places> resumed_;  // by first place
  std::map<std::size_t, Request> open_;    // by tag
  std::vector<bool> sent_;                 // by place: a request with the record may have arrived
  Time grown_at_ = std::chrono::steady_clock::now();
  std::size_t reported_ = 0, answers_ = 0;
  std::size_t refusals_ = 0;  // since a record was last accepted
  bool paused_ = false;
  std::optional<Outcome> hold_;
  std::optional<NoContact> no_contact_;  // until the next response
};

}  // namespace holdfast
