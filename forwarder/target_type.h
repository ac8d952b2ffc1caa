// What a target type provides: configuration, validation, construction, certification and status codes. Code outside
// the type's folder uses only this interface. docs/development/extending.md shows how to add a type.
#pragma once

#include <any>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/certified_target.h"
#include "forwarder/code.h"
#include "forwarder/outcome.h"
#include "forwarder/settings/config_table.h"
#include "forwarder/target.h"
#include "spool/record/envelope.h"

namespace holdfast {

class HasTables;
class PointKeys;
class SourceTime;
class TargetFactory;
class TargetStateStore;

// For CertifiedTarget::deadline: how far a connect may overrun its limit.
inline constexpr auto kConnectSlack = std::chrono::seconds(2);

struct PreviewCell {
  std::string column;
  std::optional<std::string> value{};  // the text that the database gets; nothing is NULL
  std::string why_null{};
};
using PreviewRow = std::vector<PreviewCell>;

struct PreviewRequest {
  std::string method, url;
  std::vector<Header> headers;
  Bytes body;  // before the target's compression
};

// What a target would do with one record, for `holdfast preview`. It must hold no secret.
// A type sets `failure`, or else one of `rows`, `object`, `request` and `destination`.
struct TargetPreview {
  std::optional<Outcome> failure{};  // a rejection or a hold
  std::string table{};
  std::optional<std::vector<PreviewRow>> rows{};
  std::string object{};  // its name, within the bucket or directory
  std::optional<PreviewRequest> request{};
  std::string destination{};
  std::string note{};  // what may be different in a real delivery
};

// For a target that stores named objects. An empty name means that the record's path is refused.
inline TargetPreview preview_of_object(const std::string& name) {
  if (name.empty()) return {.failure = rejected(Reason::unencodable, "the record's path gives no valid name")};
  return {.object = name};
}

// What routes and targets know about a [[source]], whatever its type.
struct SourceTraits {
  std::string name;
  KeyLines lines;
  std::vector<std::string> subjects;  // patterns; empty: any subject
  std::string stream;                 // empty: its messages have no stream position
  std::string payload_omitted_by;     // the key that turns payloads off; empty: messages have their payload
  std::any origin;   // where it reads from, so that a target of the same protocol can avoid delivering there
  std::string id{};  // stays the same when the source is renamed
  std::string gateway_target{};              // through which it takes messages from a hub; empty for other sources
  bool relays = false;                       // it takes requests for any path of an HTTP API
  std::shared_ptr<const SourceTime> time{};  // null unless its messages state their own time
  bool names_files = false;                  // it reads a directory that may have several loggers
  bool ignores_query = false;                // its requests' queries are unwanted
  std::string unset_variable{};              // of its keys or of a route; the source then does not start

  bool is_from_hub() const { return !gateway_target.empty(); }
  bool omits_payload() const { return !payload_omitted_by.empty(); }
  // Whether one of its messages could match `pattern`.
  bool may_produce(std::string_view pattern) const;
};
using SourceList = std::span<const SourceTraits* const>;

inline bool is_of_payload(const IdentityRule& identity) {
  return identity.strategy == Strategy::payload_field || identity.strategy == Strategy::payload_hash;
}

// Of a target that sends bundles to a gateway.
struct BundleSettings {
  std::string gateway_key;  // the file with the gateway's public key
  std::string key_file;     // the file with this device's key pair
  bool compress = true;
  Nanoseconds resend_after = std::chrono::days(7);  // for records that were put on a stick
};

// For the keys of TargetConfig that the file does not set.
struct TargetDefaults {
  std::size_t window = 1024;
  Nanoseconds gather{0};
};

// What the rest of the program knows about a [[target]], whatever its type. The type's parser fills it once. The
// pointers lead into the factory.
struct TargetTraits {
  bool uses_network = true;                 // false if it writes locally, so that uplinks do not apply
  std::string local_directory{};            // where it creates files; empty if it does not
  std::optional<BundleSettings> gateway{};  // if it uses no network, its records travel only by stick
  const HasTables* tables = nullptr;        // null unless it writes to SQL tables
  std::any destination{};                   // for a source or target of the same protocol to compare with its own
  bool may_loop_back = false;               // a delivered record can come back through one of this appliance's sources

  TargetDefaults defaults{};
  std::size_t records_at_once = 0;  // of `in_flight` requests or of one batch; zero if the type has neither key
  // Above zero, the records of one Target::deliver succeed or fail together, as one object. A call then gets all that
  // have gathered, up to this number, and does not grow. After two cuts it gets half as many.
  std::size_t records_per_object = 0;
  bool compresses = false;     // small records are packed together, so each costs far less than its stored size
  bool paces_backlog = false;  // its upstream drops what a reader cannot take in time (forwarder/drain_pace.h)
  bool takes_pieces = false;   // it joins the pieces of a large file, or passes them to a gateway

  bool relays = false;                            // it repeats a producer's HTTP requests
  bool gets_query_credentials = false;            // if not, the caller uses remove_query_credentials()
  bool sends_envelopes = false;                   // the receiver gets the record's time beside the unchanged payload
  std::shared_ptr<const PointKeys> point_keys{};  // null unless it writes points

  bool judges_each_record =
      true;  // false if a rejection may mean that the upstream refuses everything for a while (D5)
  std::vector<std::string_view> rejectable_codes{};  // that `reject_on` can turn into rejections; their alerts say so
  bool ignores_repeats = false;                      // the default of TargetConfig::ignores_repeats
  std::string unchecked_advice{};  // what to do if the records behind Outcome::is_unchecked are missing, as a clause
};

// One [[target]]: the keys that every type has, and a factory that holds the rest.
struct TargetConfig {
  std::string name;
  std::string type;  // as registered, like "nats"
  bool required = true;
  bool allow_discard = false;  // deliver even to an upstream that would not keep the record
  Drain order = Drain::fifo;
  bool keep_order = false;  // one subject's records arrive in order
  std::size_t window = TargetDefaults().window;
  std::size_t window_bytes = 16u << 20;
  LagLimit backlog{8192, 64u << 20};  // of an optional one
  std::vector<std::string> uplinks;   // in order of preference; empty: it may always send
  double fresh_share = 0;             // of the link, from 0 to 1, for new records while a backlog drains
  Nanoseconds gather{0};              // records wait until the oldest has this age
  bool has_fast_link = false;         // at a hub: TargetTraits::records_at_once may always be in flight
  bool takes_messages = false;        // a source names it as its gateway_target
  bool ignores_repeats = false;       // an old record that arrives again changes nothing
  std::shared_ptr<const TargetFactory> factory;
  KeyLines lines;
  std::vector<std::string> login_files{};  // named if the login is refused
  std::string unset_variable{};            // of its keys; make_target() then holds every record

  const TargetTraits& traits() const;
};

// For two targets: whether one record can be routed to both with a subject that matches `first`, `second` and none of
// the patterns in `except`.
using ReachesBoth =
    std::function<bool(std::string_view first, std::string_view second, const std::vector<std::string>& except)>;

// The type-specific keys of one [[target]]. Immutable. If the configuration has errors, only the validations are
// called.
class TargetFactory {
 public:
  virtual ~TargetFactory() = default;
  const TargetTraits& traits() const { return traits_; }
  // Checks the keys against each other and against `inputs`, the sources whose messages can reach the target. No I/O.
  virtual void validate(const TargetConfig& target, SourceList inputs, Findings& findings) const = 0;
  // Checks that the target does not interfere with an earlier one, which may be of any type. No I/O.
  virtual void validate_against(const TargetConfig& /*target*/, const TargetConfig& /*earlier*/, const ReachesBoth&,
                                Findings&) const {}
  // Checks the local files that the keys name. Changes nothing and does not connect.
  virtual void check_environment(const KeyLines& lines, Findings& findings) const = 0;
  // Does not connect.
  virtual std::unique_ptr<Target> create() const = 0;
  // For a process that delivers beside the service: a factory whose own files have `name` in their names. Null if
  // the type needs none.
  virtual std::shared_ptr<const TargetFactory> for_writer(const std::string& /*name*/) const { return nullptr; }
  // The same for a gateway, whose files have `site` in their names in place of the configured one.
  virtual std::shared_ptr<const TargetFactory> for_site(const std::string& /*site*/) const { return nullptr; }
  // `subject` is that of the test records.
  virtual CertifiedTarget for_certification(const std::string& subject) const = 0;
  // The subject patterns that the target can store; at least one.
  virtual std::vector<std::string> subjects() const { return {">"}; }
  // The output of `holdfast target schema`.
  virtual std::optional<std::string> schema() const { return std::nullopt; }
  // Where it delivers, for the status page. It must hold no login and no URL path, which can contain a token.
  virtual std::string address() const { return traits_.local_directory; }
  // For `holdfast preview`. It uses the encoders of a delivery. No I/O.
  virtual TargetPreview preview(const Delivery& /*delivery*/) const { return {.destination = address()}; }
  // Null if the target carries the record's reading_query() and kept_method(), of which one is not empty. Otherwise
  // what would make it do so, as a clause.
  virtual const char* query_advice(const Envelope& /*envelope*/) const { return nullptr; }
  // Whether this JSON object would get its record's time where the receiver expects that of the reading.
  virtual bool dates(ByteView /*payload*/) const { return false; }
  // The secrets that are in its keys, and not in files of their own.
  virtual std::vector<std::string> configured_secrets() const { return {}; }
  // What `refill start --replace` overwrites. `invalid` with the reason if the target cannot do that.
  virtual Result<std::string> replaced_by_refill() const {
    return Error{ErrorKind::invalid, "its type cannot overwrite; delete what is wrong, and refill without the option"};
  }

 protected:
  TargetTraits traits_;  // the constructor fills it
};

inline const TargetTraits& TargetConfig::traits() const {
  return factory->traits();
}

// Valid only during TargetType::parse.
struct TargetContext {
  std::string site;                                 // as configured; see DueRecord::site
  std::string name;                                 // of the target
  SourceList sources;                               // all of them
  std::shared_ptr<const TargetStateStore> state{};  // may be null, and may be kept
};

struct TargetType {
  std::string_view name;  // the value of `type`
  // Reads the type's own keys. Reports errors through `in`, and returns a factory even then.
  std::unique_ptr<TargetFactory> (*parse)(ConfigTable& in, const TargetContext& context);
  std::span<const Code> codes;
};

// TargetType::parse for a factory whose constructor reads the keys.
template <typename Factory>
std::unique_ptr<TargetFactory> parse_target(ConfigTable& in, const TargetContext& context) {
  return std::make_unique<Factory>(in, context);
}

// These call the factory and apply the keys that every type has.
std::unique_ptr<Target> make_target(const TargetConfig& config);
CertifiedTarget make_certified_target(const TargetConfig& config, const std::string& subject);

// For validate(), when `key` makes the target store only the payload: warns about each input that omits it.
void warn_of_empty_payloads(const TargetConfig& target, std::string_view key, SourceList inputs, Findings& findings);

}  // namespace holdfast
