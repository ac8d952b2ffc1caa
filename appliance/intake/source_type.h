// What a source type provides: configuration, validation and construction. Code outside the type's folder uses only
// this interface. docs/development/extending.md shows how to add a type.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>

#include "appliance/base/http/listen_address.h"
#include "appliance/base/json.h"
#include "appliance/intake/dead_letters.h"
#include "appliance/intake/large_file.h"
#include "appliance/intake/origin_counter.h"
#include "appliance/intake/own_output.h"
#include "appliance/intake/rows/charset.h"
#include "appliance/intake/sender.h"
#include "appliance/intake/source.h"
#include "appliance/intake/spool_gate.h"
#include "forwarder/target_type.h"

namespace holdfast {

class SourceFactory;
class SourceWithFiles;
class StoredText;
struct SourceType;

inline constexpr std::size_t kLargestSourceBatch = 4096;

// What a source type needs to show `holdfast preview` the messages that it would make of a producer's input.
struct SourcePreview {
  // Called for each message. `detail` says more about an unreadable one.
  std::function<void(Incoming message, std::string_view detail)> take;
  std::function<void(const std::string&)> warn;
  std::string file_name{};  // of the input, without its directory; empty for standard input
  OriginCounter origins{};
  std::uint64_t inputs = 0;  // for a source that numbers them
  Json csv{};                // output: the settings with which a CSV file was read
  Json csv_lines{};          // output: its lines that are not rows
};

// One [[source]]: the keys that every type has, and a factory that holds the rest.
struct SourceConfig : SourceTraits {
  // The type's parser fills these, like the traits. The pointers lead into the factory.
  std::optional<ListenAddress> listen{};    // where it accepts connections, if it does
  bool producers_retry = false;             // of a listener: producers resend what it did not take
  bool sends_pieces = false;                // of large files (forwarder/clients/pieces/RULES.md)
  Charset encoding{};                       // of the text that it splits
  const SourceWithFiles* files = nullptr;   // null unless it reads a directory
  const StoredText* stored_text = nullptr;  // null unless it stores rows that it cannot decode

  const SourceType* type = nullptr;
  IdentityRule identity;
  OnConflict on_conflict = OnConflict::quarantine;
  OnDuplicate on_duplicate = OnDuplicate::skip;
  std::size_t batch = 256;
  Nanoseconds expect_every{0};  // zero: silence raises no alert
  std::shared_ptr<const SourceFactory> factory;
  // If set, it must return an empty text before the source is created. It may hang
  // (appliance/service/config/drop_rules.h).
  std::function<std::string()> find_overlap{};
};

// What a source reads, by which it is recognised after a rename (rule S4).
struct SourceInput {
  std::string kind;      // that of its state file, if it has one
  std::string place{};   // such as a directory, a port or a broker
  std::string detail{};  // tells the sources of one place apart
};

// An identity rule that applies to some of a source's messages, and the [[source]] or [[route]] that sets it.
struct AppliedIdentity {
  const IdentityRule& rule;
  const KeyLines& lines;
};

// What waits at a source, as far as can be told without taking it.
struct SourceBacklog {
  std::optional<std::uint64_t> count{};  // empty: unknown
  bool is_upper_bound = false;
  const char* noun = "message";
};

// Settings from outside the source's table.
struct SourceContext {
  std::string site;  // as configured
  std::string state_dir;
  std::uint64_t max_record_bytes = 0;
  std::string id{};             // as in SourceConfig
  bool may_be_renamed = false;  // as in KnownSource
  Nanoseconds ledger_window{0};
  std::uint64_t spool_max_bytes = 0, spool_max_records = 0;
  bool spool_evicts = false;
};

// The type-specific keys of one [[source]]. Immutable. If the configuration has errors, only validate() is called.
class SourceFactory {
 public:
  virtual ~SourceFactory() = default;
  // The loader calls these two before validate().
  void set_context(SourceContext context) { context_ = std::move(context); }
  void set_id(std::string id, bool may_be_renamed) {
    context_.id = std::move(id);
    context_.may_be_renamed = may_be_renamed;
  }
  // Checks the keys against each other, the identities and the sources earlier in the file. No I/O.
  virtual void validate(const SourceConfig& source, std::span<const AppliedIdentity> identities,
                        std::span<const SourceConfig> earlier, Findings& findings) const = 0;
  // Checks the local files that the keys name. Changes nothing and does not connect.
  virtual void check_environment(const KeyLines& lines, Findings& findings) const = 0;
  // Does not wait for a peer; the source reports problems in its status. `gate` outlives it.
  virtual std::unique_ptr<Source> create(const SourceConfig& source, SpoolGate& gate) const = 0;
  virtual SourceInput input() const = 0;
  // What the state file of that id tells about its source. Nothing if it is of another kind than this source's, or
  // may as well be left from a source that was removed.
  virtual std::optional<SourceInput> saved_input(const std::string& /*id*/) const { return std::nullopt; }
  // What a running source depends on, apart from its table. A reload restarts it if either has changed (rule S5).
  struct Dependencies {
    std::string settings{};
    std::vector<std::string> files{};  // that an open connection does not read again; a name may be empty
    bool uses_name = true;             // beyond envelopes and the status, such as in a default subject
  };
  virtual Dependencies dependencies(const std::string& /*site*/) const { return {}; }
  // Where rejected messages go; by default, to the quarantine. `site` is the configured one.
  virtual std::unique_ptr<DeadLetters> create_dead_letters(const std::string& /*site*/) const {
    return std::make_unique<DeadLetters>(nullptr, "");
  }
  // Asks the source's server for a subject pattern. Certification uses it if the configuration names none.
  virtual Result<std::string> discover_subject() const { return Error{ErrorKind::not_found, "it lists no subjects"}; }
  // Changes nothing (rule S2). It may hang, so use survey_sources(). An error means that the source cannot be reached.
  virtual Result<SourceBacklog> count_waiting(const std::string& /*site*/, const std::stop_token& /*stop*/) const {
    return SourceBacklog();
  }
  // For `holdfast send`.
  virtual Result<std::unique_ptr<Sender>> create_sender() const {
    return Error{ErrorKind::invalid, "this type of source does not support `holdfast send`"};
  }
  // For `holdfast preview`: passes on what the source would make of the message, or says why it would refuse it. No
  // I/O.
  virtual Result<void> preview(OutgoingMessage&& /*message*/, SourcePreview& /*into*/) const {
    return Error{ErrorKind::invalid, "this type of source does not support `holdfast preview`"};
  }
  // Where it reads or listens, for the status page. It must hold no login.
  virtual std::string address() const { return {}; }
  // What connects the source to the targets, if it has a gateway_target. May read its state file.
  virtual std::shared_ptr<Downlink> downlink() const { return nullptr; }

 protected:
  const SourceContext& context() const { return context_; }

 private:
  SourceContext context_;
};

struct SourceType {
  std::string_view name;  // the value of `type`
  // Reads the type's own keys and completes `source`, whose name and lines are already set. Reports errors through
  // `in`, and returns a factory even then.
  std::unique_ptr<SourceFactory> (*parse)(ConfigTable& in, SourceConfig& source);
  IdentityRule default_identity;
  // Optional. All sources of the type share the result, which is null if no target can deliver to them.
  // `sites` are the current and former names of this device.
  std::unique_ptr<OwnOutput> (*make_own_output)(std::vector<std::string> sites,
                                                std::span<const TargetConfig> targets) = nullptr;
  // May be null. Adds the loss alerts that are in the state files of that name, without starting the source.
  void (*report_stored_losses)(const std::string& state_dir, const std::string& id, SourceStatus& status) = nullptr;
};

}  // namespace holdfast
