#include "appliance/gateway/unload/stick_unloader.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include "appliance/gateway/devices/pending_claims.h"
#include "appliance/gateway/devices/shared_key_sites.h"
#include "appliance/gateway/fleet_notes.h"
#include "appliance/gateway/unload/stick_parts.h"
#include "appliance/service/carry/carry_user.h"
#include "appliance/service/carry/stick.h"
#include "appliance/service/config/gateway_config.h"
#include "forwarder/encoding/file_piece.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostReportBytes = 4096;  // more than a bundle without records takes
constexpr std::string_view kUnloadOtherKeyText =
    "written for a key that is not in key_files; add that key and unload again, or install the gateway's current "
    "public key on the device and run `holdfast carry load` there";

class StickUnloader {
 public:
  // Creates a directory of the gateway's state, if it is missing.
  using MakeDirectory = std::function<Result<void>(const std::string& path)>;

  StickUnloader(Stick& stick, const GatewayConfig& config, const Authenticator& authenticator, UnloadSink& delivery,
                FleetService& fleet, CarryReport& report, MakeDirectory make_directory)
      : stick_(stick),
        config_(config),
        authenticator_(authenticator),
        fleet_(fleet),
        report_(report),
        make_directory_(std::move(make_directory)),
        delivery_(delivery),
        receiver_(config.parts) {}

  Result<void> run(const CarryProgress& progress) {
    const auto files = stick_.files(kBundlesSuffix);
    if (!files) return files.error();
    const auto part_files = stick_.files(kPartsSuffix);
    if (!part_files) return part_files.error();
    const auto receipts = stick_.files(kReceiptsSuffix);
    if (!receipts) return receipts.error();
    for (const StickFile& file : *receipts) earlier_receipts_[file.bundle()].push_back(file);
    HOLDFAST_TRY(read_unsent_marks(*files));
    HOLDFAST_TRY(unload_claims());
    HOLDFAST_TRY(unload_reports());
    std::uint64_t total = 0, done = 0;
    for (const StickFile& file : *files) total += file.size;
    for (const StickFile& file : *part_files) total += file.size;
    const auto reached = [&](std::uint64_t end) { progress("Unloading", done + end, total); };
    const auto unload_files = [&](std::span<const StickFile> some) -> Result<void> {
      for (const StickFile& file : some) {
        reached(0);
        HOLDFAST_TRY(unload_file(file, reached));
        done += file.size;
      }
      fleet_.end_file();
      return {};
    };
    // The piece that closes a large file must follow the others, which are in the files of parts.
    const auto after_parts =
        part_files->empty() ? files->end()
                            : std::ranges::find_if(*files, std::bind_front(&StickUnloader::closes_large_file, this));
    HOLDFAST_TRY(unload_files({files->begin(), after_parts}));
    if (!part_files->empty()) make_directory(config_.parts.directory);
    PartUnloader parts(
        stick_, config_.parts, authenticator_, delivery_, report_,
        [this](const StickFile& file, const RefusedBundle& refused) { return refuse(file, refused); },
        [this](const AuthenticBundle& sender, Outcome& outcome) {
          note_unloaded(fleet_, sender);
          note_concluded(fleet_, sender, {&outcome, 1});
        });
    for (const StickFile& file : *part_files) {
      HOLDFAST_TRY(parts.unload(file, reached));
      done += file.size;
    }
    parts.finish();
    HOLDFAST_TRY(unload_files({after_parts, files->end()}));
    for (const Alert& alert : key_sites_.alerts(Nanoseconds(0)))
      report_.add(CarrySeverity::note, kSharedKeySite, alert.text());
    HOLDFAST_TRY(stick_.sync());
    for (const std::string_view suffix : {kBundlesSuffix, kPartsSuffix}) {
      const auto left = stick_.files(suffix);
      if (!left) return left.error();
      report_.count("files_left", left->size());
    }
    report_.set_safe_to_remove();
    return {};
  }

 private:
  // A failure must not keep back the records of bundles, which need no directory.
  void make_directory(const std::string& path) {
    if (const Result<void> made = make_directory_(path); !made) report_.add(made.error());
  }

  // Faults are left for unload_file() to report.
  bool closes_large_file(const StickFile& file) const {
    bool closes = false;
    (void)stick_.scan(file, [&](const MessageHeader&, ByteView message, std::uint64_t) {
      const OpenedBundle opened = authenticator_.open(message);
      const auto* bundle = std::get_if<std::shared_ptr<AuthenticBundle>>(&opened);
      if (bundle == nullptr) return MessageCheck::unchecked;
      closes = std::ranges::any_of((*bundle)->content.records, [](const DueRecord& record) {
        return record.envelope.payload.empty() && is_piece(record.envelope);
      });
      return closes ? MessageCheck::stop : MessageCheck::authentic;
    });
    return closes;
  }

  // A claim stays until its device is enrolled. One that cannot be opened may be for another hub.
  Result<void> unload_claims() {
    const auto files = stick_.files(kClaimSuffix);
    if (!files) return files.error();
    const auto devices = authenticator_.devices();
    std::vector<Claim> claims;
    for (const StickFile& file : *files) {
      const auto message = stick_.read(file, kMaxClaimBytes + 1);
      if (!message) continue;
      auto opened = authenticator_.open_claim(*message);
      auto* claim = std::get_if<Claim>(&opened);
      if (claim == nullptr) continue;
      if (devices->find(claim->key.id()) != nullptr) {
        HOLDFAST_TRY(stick_.remove(file.name));
      } else {
        claims.push_back(std::move(*claim));
      }
    }
    if (claims.empty()) return {};
    make_directory(config_.state_dir);
    if (const Result<void> added = PendingClaims(config_.state_dir).add(claims, *devices); !added) {
      report_.add(CarrySeverity::temporary, "claims_not_stored",
                  "cannot add to the pending devices: " + added.error().text);
    } else {
      report_.count("claims", claims.size());
    }
    return {};
  }

  // A report gets no receipt. A refused one stays, and is mentioned unless its device is unknown and so has a claim.
  Result<void> unload_reports() {
    const auto files = stick_.files(kReportSuffix);
    if (!files) return files.error();
    std::vector<KeyId> without_backlog;
    for (const StickFile& file : *files) {
      const auto message = stick_.read(file, kMostReportBytes);
      if (!message) continue;
      const OpenedBundle opened = authenticator_.open(*message);
      if (const auto* refused = std::get_if<RefusedBundle>(&opened)) {
        if (!refused->site.empty()) (void)refuse(file, *refused, CarrySeverity::note);
        continue;
      }
      const AuthenticBundle& bundle = *std::get<std::shared_ptr<AuthenticBundle>>(opened);
      if (!bundle.content.records.empty()) continue;  // a file of bundles that somebody has renamed
      delivery_.note_report({std::get<std::shared_ptr<AuthenticBundle>>(opened), *message});
      note_unloaded(fleet_, bundle);
      if (reports_empty_backlog(bundle)) without_backlog.push_back(bundle.channel.device());
      report_.count("reports");
      HOLDFAST_TRY(stick_.remove(file.name));
    }
    receiver_.cache().remove_concluded(without_backlog);
    return {};
  }

  Result<void> unload_file(const StickFile& file, const std::function<void(std::uint64_t)>& reached) {
    fleet_.end_file();
    finished_ = true;
    any_held_ = any_sent_ = false;
    earlier_.reset();
    Result<void> wrote;
    const auto scan = stick_.scan(file, [&](const MessageHeader&, ByteView message, std::uint64_t end) {
      const auto check = unload_bundle(file, message);
      if (!check) wrote = check.error();
      reached(end);
      return check ? *check : MessageCheck::stop;
    });
    if (!scan) {
      report_.add(scan.error());
      return {};
    }
    report_.add_scan(file.name, *scan, "bundle_altered", "bundle_truncated");
    if (!wrote) return wrote.error();
    HOLDFAST_TRY(write_receipts(delivery_.end_file()));
    if (const std::unique_ptr<StickWriter> receipts = std::move(receipts_))
      HOLDFAST_TRY(stick_.finish_reply(*receipts));
    if (any_held_ && !any_sent_ && !is_repeat_) HOLDFAST_TRY(mark_unsent());
    if (finished_ && scan->is_whole()) HOLDFAST_TRY(stick_.remove_if_unchanged(file));
    return {};
  }

  Result<MessageCheck> unload_bundle(const StickFile& file, ByteView message) {
    const OpenedBundle opened = authenticator_.open(message);
    if (const auto* refused = std::get_if<RefusedBundle>(&opened)) {
      finished_ = false;
      if (refused->authentic) {
        HOLDFAST_TRY(open_receipts(short_digest(message), refused->reply.size()));
        HOLDFAST_TRY(receipts_->append(refused->reply));
      }
      return refuse(file, *refused);
    }
    const auto& bundle = std::get<std::shared_ptr<AuthenticBundle>>(opened);
    // First, so that a read-only stick causes no duplicates.
    HOLDFAST_TRY(open_receipts(bundle->digest, bundle->refusal(Refusal::site_refused).size()));
    if (!earlier_) earlier_.emplace(stick_, earlier_receipts_[first_bundle_], bundle->channel);
    note_unloaded(fleet_, *bundle);
    key_sites_.note(*bundle, *authenticator_.devices(), Nanoseconds(0));
    HOLDFAST_TRY(write_receipts(delivery_.deliver({bundle, message}, earlier_->of(*bundle))));
    return MessageCheck::authentic;
  }

  MessageCheck refuse(const StickFile& file, const RefusedBundle& refused,
                      CarrySeverity severity = CarrySeverity::failure) {
    const bool for_other_keys =
        refused.refusal == Refusal::device_unknown || refused.refusal == Refusal::gateway_key_unknown;
    if (!refused.authentic && !for_other_keys) return MessageCheck::damaged;
    note_refused(fleet_, authenticator_, refused);
    const Code& code = refusal_code(refused.refusal);
    const std::string key_id = to_hex(refused.device.value_or(KeyId{}));
    std::string device = !refused.site.empty() ? refused.site : key_id;
    if (!refused.claimed_site.empty()) device += " (as enrolled), which claims site " + refused.claimed_site;
    std::string text = refused.why.empty() ? std::string(code_text(code.code)) : refused.why;
    if (refused.refusal == Refusal::gateway_key_unknown) text = kUnloadOtherKeyText;
    if (refused.refusal == Refusal::device_unknown)
      text = fmt::format(
          "the device is not enrolled; enrol it and unload again, or if it was revoked, run `holdfast "
          "carry remove DIR --device {} --force`",
          key_id);
    if (severity == CarrySeverity::failure) report_.count("refused_bundles");
    report_.add(severity, code.code, fmt::format("in {} from device {}: {}", file.name, device, text), 1, "bundle");
    return refused.authentic ? MessageCheck::authentic : MessageCheck::unchecked;
  }

  Result<void> write_receipts(UnloadSink::Concluded&& bundles) {
    for (auto& [bundle, outcomes] : bundles) {
      for (const Outcome& outcome : outcomes) {
        const bool held = outcome.kind == OutcomeKind::hold_lane || outcome.kind == OutcomeKind::hold_target;
        (held ? any_held_ : any_sent_) = true;
        finished_ = finished_ && is_verdict(outcome);
      }
      note_concluded(fleet_, *bundle, outcomes);
      receiver_.note_bundle(*bundle, outcomes);
      report_.count("bundles");
      HOLDFAST_TRY(receipts_->append(bundle->receipt(std::move(outcomes))));
    }
    return {};
  }

  // Marks without their bundles are removed.
  Result<void> read_unsent_marks(const std::vector<StickFile>& bundles) {
    const auto marks = stick_.files(kUnsentSuffix);
    if (!marks) return marks.error();
    for (const StickFile& mark : *marks) {
      if (std::ranges::count(bundles, mark.bundle(), &StickFile::bundle) > 0) {
        unsent_marks_.insert(mark.bundle());
      } else {
        HOLDFAST_TRY(stick_.remove(mark.name));
      }
    }
    return {};
  }

  // Every record of the file was held, so the next unload is still their first delivery.
  Result<void> mark_unsent() {
    auto mark = stick_.create(first_bundle_ + std::string(kUnsentSuffix));
    return mark ? mark->finish() : mark.error();
  }

  // Whether an earlier unload may have passed records of this file to a target. A refusal is shorter than any receipt
  // with outcomes, and an incomplete file is that of an unload that was cut short.
  bool was_unloaded(std::size_t refusal_bytes) {
    return std::ranges::any_of(earlier_receipts_[first_bundle_], [&](const StickFile& file) {
      const auto scan = stick_.scan(file, [&](const MessageHeader&, ByteView message, std::uint64_t) {
        return message.size() == refusal_bytes ? MessageCheck::unchecked : MessageCheck::stop;
      });
      return !scan || !scan->is_whole();
    });
  }

  Result<void> open_receipts(const ShortDigest& first, std::size_t refusal_bytes) {
    if (receipts_) return {};
    first_bundle_ = to_hex(first);
    const bool marked = unsent_marks_.erase(first_bundle_) > 0;
    if (marked) HOLDFAST_TRY(stick_.remove(first_bundle_ + std::string(kUnsentSuffix)));
    any_held_ = marked;
    is_repeat_ = !marked && was_unloaded(refusal_bytes);
    delivery_.begin_file(is_repeat_);
    auto created = stick_.create_reply(first, kReceiptsSuffix);
    if (!created) return created.error();
    receipts_ = std::make_unique<StickWriter>(*std::move(created));
    return {};
  }

  Stick& stick_;
  const GatewayConfig& config_;
  const Authenticator& authenticator_;
  FleetService& fleet_;
  CarryReport& report_;
  const MakeDirectory make_directory_;
  UnloadSink& delivery_;
  const PartReceiver receiver_;
  std::map<std::string, std::vector<StickFile>> earlier_receipts_;  // by digest
  std::set<std::string> unsent_marks_;                              // by digest
  SharedKeySites key_sites_;
  // Of the current file.
  bool finished_ = true, is_repeat_ = false, any_held_ = false, any_sent_ = false;
  std::string first_bundle_;  // its digest
  std::optional<EarlierOutcomes> earlier_;
  std::unique_ptr<StickWriter> receipts_;
};

Result<void> unload_into(const std::string& directory, const GatewayConfig& config, const std::string& user,
                         const OpenHubSpool& open_spool, const CarryProgress& progress, CarryReport& report) {
  auto stick = Stick::open(directory);
  if (!stick) return stick.error();
  const auto authenticator = Authenticator::create(config.key_files, config.devices);
  if (!authenticator) return with_kind(ErrorKind::invalid, authenticator.error());
  for (const Finding& problem : (*authenticator)->devices()->problems())
    report.add(CarrySeverity::note, "devices_file", finding_text(config.devices, problem));
  std::optional<FileUser> file_user;
  std::unique_ptr<UnloadSink> sink;
  if (config.takes_custody) {
    auto store = open_spool();
    if (!store) return store.error();
    sink = make_spool_sink(*std::move(store), report);
  } else {
    const auto writer = prepare_file_user(config, user);
    if (!writer) return writer.error();
    file_user = *writer;
    sink = make_relay_sink(config, file_user, report);
  }
  Log log(LogLevel::warning, config.appliance.log_format);
  // The fleet's store reports a failure itself.
  if (!config.fleet.file.empty())
    (void)make_gateway_directory(std::filesystem::path(config.fleet.file).parent_path(), user, file_user);
  FleetService fleet(unload_fleet_options(config), log);
  const auto make_directory = [&](const std::string& path) { return make_gateway_directory(path, user, file_user); };
  Result<void> unloaded =
      StickUnloader(*stick, config, **authenticator, *sink, fleet, report, make_directory).run(progress);
  sink->finish();
  return unloaded;
}

}  // namespace

CarryReport unload_stick(const std::string& directory, const GatewayConfig& config, const std::string& user,
                         const OpenHubSpool& open_spool, const CarryProgress& progress) {
  CarryReport report({"bundles", "refused_bundles", "delivered_records", "duplicate_records", "rejected_records",
                      "returned_records", "already_unloaded_records", "part_files", "part_bytes", "reports", "claims",
                      "files_left"});
  report.set("custody", config.takes_custody);
  if (const Result<void> unloaded = unload_into(directory, config, user, open_spool, progress, report); !unloaded)
    report.add(unloaded.error());
  return report;
}

}  // namespace holdfast
