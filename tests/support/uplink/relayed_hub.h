// A device and its hub on loopback, with a relay between them that can be slow or cut. The hub keeps what it receives,
// so a test can judge delivery without the device's own counters. Unlike UplinkRig, this needs no root.
//
// Use each object from the thread that created it. Several can run in parallel.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <random>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "tests/support/appliance.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {

// The subjects that every type of hub stores. Alarms are urgent, and the others have the normal priority.
inline constexpr const char* kAlarm = "alarm";
inline constexpr const char* kPhoto = "photo";
inline constexpr const char* kReading = "reading";

enum class HubType : std::uint8_t { http, nats, gateway };

const char* hub_type_name(HubType type);

inline StubAnswer bare_answer(int status, Manner manner = Manner::whole) {
  return {status, {}, {}, {}, manner};
}

struct HubRecord {
  std::string head;            // the start of the payload
  Nanoseconds received_at{0};  // since 1970

  // For a record of FieldDevice::post().
  Nanoseconds delay() const;
};

class RelayedHub {
 public:
  // `gateway_tables` are further targets and routes of a gateway, whose own target is named "hub".
  explicit RelayedHub(HubType type = HubType::http, const std::string& gateway_tables = "");
  ~RelayedHub();

  // The device's [[target]], named "hub", with order = "priority". `keys` are further lines.
  std::string target(const std::string& keys = "") const;

  TcpRelay& link() { return *link_; }
  // From now on, ends all connections at this interval.
  void cut_every(Nanoseconds interval);

  // These three are for HubType::http. It accepts everything until it is told otherwise.
  void answer_with(HttpStub::Answer answer);
  void answer_all(const StubAnswer& answer);
  // Complete requests, accepted or not.
  std::size_t requests(const std::string& subject) const;

  // The different records that were accepted, in the order of their arrival.
  std::vector<HubRecord> stored(const std::string& subject) const;
  std::size_t count(const std::string& subject) const;
  // Zero if nothing is stored.
  Nanoseconds worst_delay(const std::string& subject) const;

 private:
  struct Nats;
  struct Subject {
    std::size_t requests = 0;
    std::vector<HubRecord> stored;
    std::set<std::string> keys;
  };

  void start_gateway(const std::string& tables);

  const HubType type_;
  const TemporaryDirectory files_;
  mutable std::mutex mutex_;
  mutable std::map<std::string, Subject> subjects_;  // of HubType::http; guarded by mutex_
  std::unique_ptr<HttpStub> http_;
  std::unique_ptr<Nats> nats_;
  Program gateway_;
  std::unique_ptr<TcpRelay> link_;
  std::jthread cutter_;
};

// The table of an HTTP target named "hub", for an endpoint of the test's own.
std::string http_hub_target(const std::string& url);

struct FieldSetup {
  std::string target;                              // the table of a target named "hub"
  std::string uplink = {};                         // the keys of an uplink named "link" that it uses; empty: none
  std::string route = {};                          // further keys of the route of ordinary records
  std::string spool = "journal_bytes = \"4MiB\"";  // a small journal starts faster
  std::vector<std::string> environment = {};
  std::string program = {};    // empty: holdfast itself
  std::string appliance = {};  // further keys of [appliance]
};

// Runs holdfast with HTTP sources. Posting returns when the records are stored, and aborts the test if they are not.
class FieldDevice {
 public:
  explicit FieldDevice(const FieldSetup& setup);

  void restart();

  // The payload is the current time and random bytes.
  void post(const std::string& subject, std::size_t bytes = 70);
  // Lines of JSON that compress well, with "n" counting from 0.
  void post_readings(std::size_t count, const std::string& subject = kReading);
  std::string url(const std::string& subject) const;

  Appliance& box() { return box_; }
  Json target() { return box_.target("hub"); }
  void kick();
  // Of the uplink's budget.
  std::uint64_t spent();
  // Null if no alert has this code.
  Json alert(const std::string& code);

 private:
  ApplianceSetup configuration(const FieldSetup& setup) const;
  void start();

  const std::vector<std::string> environment_;
  const int port_ = free_port(), lines_port_ = free_port();
  Appliance box_;
  std::mt19937_64 random_{1};
};

// Calls its action when it is due, at first after `first`.
class Periodic {
 public:
  Periodic(Nanoseconds first, Nanoseconds interval, std::function<void()> action);

  void poll();
  std::size_t calls() const { return calls_; }

 private:
  Nanoseconds due_;
  const Nanoseconds interval_;
  const std::function<void()> action_;
  std::size_t calls_ = 0;
};

// Polls them for that long.
void run_for(Nanoseconds time, std::initializer_list<Periodic*> actions);

}  // namespace holdfast
