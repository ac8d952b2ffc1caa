#include "appliance/cli/setup/send.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <any>
#include <atomic>
#include <bit>
#include <cstdlib>
#include <cstring>
#include <future>
#include <thread>

#include "appliance/base/exit_code.h"
#include "appliance/cli/setup/serial_lines.h"
#include "appliance/intake/drop_directory.h"
#include "appliance/intake/read_time.h"
#include "appliance/intake/rows/line_splitter.h"
#include "appliance/intake/state/serial_loss.h"
#include "appliance/service/control/control_client.h"
#include "appliance/service/control/interruptible.h"
#include "crypto/nonce.h"
#include "crypto/text.h"
#include "forwarder/settings/quantity.h"
#include "spool/base/ascii.h"
#include "spool/base/error_code.h"
#include "spool/base/new_stop_source.h"
#include "spool/fs/posix_file.h"
#include "spool/record/identity.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr std::size_t kReadSize = std::size_t{64} << 10;
constexpr std::size_t kLongestId = 200;  // leaves space for a line number within the usual limit of 255
constexpr std::size_t kDrawnIdBytes = 12;
constexpr Nanoseconds kSendRetryPause = std::chrono::milliseconds(500);  // a restart takes about a second

Error bad_argument(std::string text) {
  return {ErrorKind::invalid, std::move(text)};
}

// Splits the input into payloads of at most `limit` bytes: its lines, or all of it.
class PayloadReader {
 public:
  PayloadReader(int fd, bool lines, const SourceConfig* source, std::uint64_t limit,
                const char* limit_name = "spool.max_record_bytes")
      : fd_(fd), lines_(lines), limit_(limit), limit_name_(limit_name) {
    if (source != nullptr) splitter_ = LineSplitter(source->encoding);
    marks_lines_ = splitter_.converts();
  }

  // Returns false at the end of the input, or instead of waiting for a line.
  Result<bool> next(Bytes& payload, bool may_wait = true) {
    auto more = lines_ ? next_line(payload, may_wait) : whole_input(payload);
    if (more && *more && payload.size() > limit_) return too_large();
    return more;
  }

  bool saw_carriage_return() const { return splitter_.saw_carriage_return(); }

 private:
  Result<bool> whole_input(Bytes& payload) {
    if (ended_) return false;
    while (!ended_ && buffer_.size() <= limit_) HOLDFAST_TRY(read_more());
    payload.assign(buffer_.begin(), buffer_.end());
    return true;
  }

  Result<bool> next_line(Bytes& payload, bool may_wait) {
    for (;;) {
      std::string_view rest = std::string_view(buffer_).substr(start_);
      const auto next = splitter_.next(rest, ended_);
      if (!next) return next.error();
      start_ = buffer_.size() - rest.size();
      if (const std::optional<std::string_view>& line = *next) {
        auto converted = splitter_.payload(*line);
        if (!converted) return converted.error();
        payload = *std::move(converted);
        if (marks_lines_ && !payload.empty()) payload.insert(payload.begin(), kUtf8Bom.begin(), kUtf8Bom.end());
        return true;
      }
      if (ended_) return false;
      // UTF-16 shrinks to half at most, and a CR may still be removed.
      if (rest.size() / (splitter_.converts() ? 2 : 1) > limit_ + 1) return too_large();
      if (pollfd input{fd_, POLLIN, 0}; !may_wait && ::poll(&input, 1, 0) <= 0) return false;
      buffer_.erase(0, std::exchange(start_, 0));
      HOLDFAST_TRY(read_more());
    }
  }

  Error too_large() const {
    return bad_argument(fmt::format("the message is larger than {}, {}", limit_name_, bytes_text(limit_)));
  }

  Result<void> read_more() {
    const std::size_t filled = buffer_.size();
    buffer_.resize(filled + kReadSize);
    const ssize_t got = uninterrupted([&] { return ::read(fd_, buffer_.data() + filled, kReadSize); });
    if (got < 0) return bad_argument(fmt::format("cannot read the input: {}", std::strerror(errno)));
    buffer_.resize(filled + static_cast<std::size_t>(got));
    ended_ = got == 0;
    return {};
  }

  const int fd_;
  const bool lines_;
  const std::uint64_t limit_;
  const char* const limit_name_;
  std::string buffer_;
  std::size_t start_ = 0;  // of the next payload in the buffer
  bool ended_ = false;
  LineSplitter splitter_;
  bool marks_lines_ = false;  // as UTF-8, so that the source does not convert them again
};

// Without its payload.
Result<OutgoingMessage> message_from(const SendOptions& options) {
  if (!valid_subject(options.subject))
    return bad_argument("the subject must be words separated by dots, without spaces or wildcards, like pump.7");
  const bool printable = std::ranges::all_of(options.id, [](unsigned char c) { return c >= 0x20 && c < 0x7f; });
  if (!printable || options.id.size() > kLongestId || options.id.starts_with(' ') || options.id.ends_with(' '))
    return bad_argument(
        fmt::format("--id must be at most {} printable ASCII characters, with no space at either end", kLongestId));
  OutgoingMessage message;
  message.subject = options.subject;
  message.id = options.id;
  for (const std::string& text : options.headers) {
    auto header = parse_header_option(text);
    if (!header) return header.error();
    message.headers.push_back(*std::move(header));
  }
  return message;
}

// A valid subject that is probably not what was meant; empty if it looks right.
std::string subject_warning(const SendOptions& options, const char* command) {
  struct stat facts{};
  if (options.file.empty() && ::stat(options.subject.c_str(), &facts) == 0 && S_ISREG(facts.st_mode))
    return fmt::format(
        "{0} is taken as the subject, and the payload is standard input; to {1} that file, "
        "use `holdfast {1} SUBJECT {0}`",
        options.subject, command);
  if (options.subject.find('/') == std::string::npos) return "";
  std::string dotted = options.subject;
  std::ranges::replace(dotted, '/', '.');
  const std::size_t first = dotted.find_first_not_of('.');
  if (first == std::string::npos) return "";
  dotted = dotted.substr(first, dotted.find_last_not_of('.') + 1 - first);
  if (!valid_subject(dotted)) return "";  // as for sensors.v1//2, the subject of the MQTT topic sensors/v1.2
  // The text must hold for every source: MQTT turns the slashes into dots, and the others keep them.
  return fmt::format("the words of a subject are separated by dots, not slashes; instead of {}, write {}",
                     options.subject, dotted);
}

Result<Descriptor> open_input(const std::string& path) {
  Descriptor input(path.empty() || path == "-" ? ::dup(STDIN_FILENO) : ::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  struct stat facts{};
  if (!input || ::fstat(input.get(), &facts) != 0)
    return bad_argument(
        fmt::format("cannot open {}: {}; to send text, pipe it to standard input", path, std::strerror(errno)));
  if (S_ISDIR(facts.st_mode)) return bad_argument(path + " is a directory; name a file");
  return input;
}

// If this configuration's service is not the one that listens, another instance on the port would take the messages.
Result<void> check_own_listener(const Config& config, const SourceConfig& source) {
  if (!source.listen) return {};
  const auto control = ControlClient::connect(config.control.socket);
  if (!control && control.error().kind == ErrorKind::not_found)
    return Error{ErrorKind::unavailable, "the service is not running; start it with `holdfast run`"};
  // A producer need not have access to the control socket.
  if (!control) return {};
  const auto status = (*control)->ask_any_release("status", Json());
  if (!status) return status.error();
  for (const Json& one : (*status)["sources"].list()) {
    if (one["name"].text() == source.name && one["state"].text() == "held")
      return Error{ErrorKind::unavailable, "source " + source.name + " is on hold: " + one["why"].text()};
  }
  return {};
}

// Line N is sent with the id "RESULT#N". Empty: lines have none.
std::string id_of_lines(const OutgoingMessage& message, const Sender& sender) {
  if (!message.id.empty() || !sender.takes_id() || std::ranges::any_of(message.headers, is_id_header, &Header::name))
    return message.id;
  const Nonce random = fresh_nonce();
  return to_hex(ByteView(random).first(kDrawnIdBytes));
}

Result<void> connect_sender(const Config& config, const SourceConfig& source, std::unique_ptr<Sender>& sender) {
  if (const auto own = check_own_listener(config, source); !own) return with_kind(ErrorKind::unavailable, own.error());
  auto created = source.factory->create_sender();
  if (!created) return created.error();
  sender = *std::move(created);
  return {};
}

// Each attempt has a new sender, because a restart ends the connection and may bring another token or certificate.
Result<SendReceipt> resend(const Config& config, const SourceConfig& source, const OutgoingMessage& message,
                           Nanoseconds limit, std::unique_ptr<Sender>& sender) {
  const auto attempt = [&]() -> Result<SendReceipt> {
    HOLDFAST_TRY(connect_sender(config, source, sender));
    return sender->send(message);
  };
  const Nanoseconds began = system_clock().monotonic();
  for (;;) {
    Result<SendReceipt> receipt = attempt();
    const Nanoseconds left = limit - (system_clock().monotonic() - began);
    if (receipt || receipt.error().kind != ErrorKind::unavailable || left <= Nanoseconds(0)) return receipt;
    std::this_thread::sleep_for(std::min(left, kSendRetryPause));
  }
}

// With --nmea. The warnings become rarer.
class NmeaFilter {
 public:
  // Also removes the noise around a valid sentence.
  bool skips(const SendOptions& options, Bytes& line, const SerialLines::Warn& warn) {
    if (!options.nmea) return false;
    if (const std::string_view sentence = without_line_noise(as_text(line)); is_nmea_sentence(sentence)) {
      line = Bytes(sentence.begin(), sentence.end());
      return false;
    }
    if (std::has_single_bit(++skipped_))
      warn(fmt::format("lines skipped so far that are not valid NMEA sentences: {}", skipped_));
    return true;
  }

 private:
  std::uint64_t skipped_ = 0;
};

// An instrument cannot repeat a line, so this waits for the service until it is told to stop.
class SerialSender {
 public:
  SerialSender(const Config& config, const SourceConfig& source, const SendOptions& options, SerialLines& port,
               const SerialLines::Warn& warn, std::stop_source stop)
      : config_(config), source_(source), options_(options), port_(port), warn_(warn), stop_(std::move(stop)) {}

  // Fails only if the source cannot work. If lines are left after the stop, it reports them and ends the process,
  // because a call to a service that hangs cannot be interrupted.
  Result<SendReport> run(const OutgoingMessage& message) {
    std::future<Result<SendReport>> sending = std::async(std::launch::async, [&] { return send_lines(message); });
    std::mutex mutex;
    std::unique_lock lock(mutex);
    std::condition_variable_any().wait(lock, stop_.get_token(), [] { return false; });
    const Nanoseconds stopped_at = system_clock().monotonic();
    while (sending.wait_for(kSendRetryPause) == std::future_status::timeout) {
      const Nanoseconds now = system_clock().monotonic();
      if (now - std::max(stopped_at, sent_at_.load()) < kLongestStall && now - stopped_at < kLongestStop) continue;
      const std::uint64_t lost = port_.discard_waiting() + (has_line_ ? 1 : 0);
      if (lost > 0) warn_(report_loss(lost));
      std::_Exit(lost > 0 ? kExitTemporary : kExitGood);
    }
    return sending.get();
  }

 private:
  static constexpr Nanoseconds kLongestStall = std::chrono::seconds(5);  // after the stop, without a stored line
  static constexpr Nanoseconds kLongestStop = std::chrono::seconds(45);  // systemd kills the process after 90 seconds

  Result<SendReport> send_lines(OutgoingMessage message) {
    std::unique_ptr<Sender> sender;
    for (bool has_warned = false;; std::this_thread::sleep_for(kSendRetryPause)) {
      const Result<void> connected = connect_sender(config_, source_, sender);
      if (connected) break;
      if (connected.error().kind != ErrorKind::unavailable) {
        stop_.request_stop();
        return connected.error();
      }
      if (!std::exchange(has_warned, true)) warn_(connected.error().text + "; lines wait in memory");
    }
    const std::string id = id_of_lines(message, *sender);
    NmeaFilter filter;
    SendReport report;
    const bool takes_read_time = source_.listen.has_value();
    if (takes_read_time) message.headers.push_back({std::string(kReadAtHeader), ""});
    for (std::uint64_t number = 1, refused = 0;; ++number) {
      has_line_ = false;
      if (const std::uint64_t dropped = port_.take_dropped(); dropped > 0) warn_(report_loss(dropped));
      const std::optional<SerialLine> line = port_.next(stop_.get_token());
      if (!line) return report;
      has_line_ = true;
      message.payload.assign(line->text.begin(), line->text.end());
      if (filter.skips(options_, message.payload, warn_)) continue;
      if (takes_read_time) message.headers.back().value = read_at_value(line->read_at);
      if (!id.empty()) message.id = fmt::format("{}#{}", id, number);
      Result<SendReceipt> receipt = sender->send(message);
      const bool is_away = !receipt && receipt.error().kind == ErrorKind::unavailable;
      if (is_away) warn_(fmt::format("line {}: {}; lines wait in memory", number, receipt.error().text));
      // After a refusal too, because the token may have been replaced.
      if (is_away || (!receipt && !id.empty())) receipt = resend(config_, source_, message, Nanoseconds::max(), sender);
      sent_at_ = system_clock().monotonic();
      if (receipt) {
        ++(receipt->ignored ? report.ignored : report.stored);
      } else if (std::has_single_bit(++refused)) {
        warn_(fmt::format("line {}: {}; lines refused so far: {}", number, receipt.error().text, refused));
      }
    }
  }

  // Leaves an alert for the service, and returns the message for this command's own output.
  std::string report_loss(std::uint64_t lines) const {
    const Result<void> saved = save_serial_loss(config_.appliance.state_dir, source_.id, options_.file, lines);
    return fmt::format("lines of {} that were lost because the service did not accept them: {}; {}", options_.file,
                       lines, saved ? "see `holdfast status`" : "no alert could be saved: " + saved.error().text);
  }

  const Config& config_;
  const SourceConfig& source_;
  const SendOptions& options_;
  SerialLines& port_;
  const SerialLines::Warn& warn_;
  std::stop_source stop_;
  std::atomic<Nanoseconds> sent_at_{Nanoseconds(0)};
  std::atomic<bool> has_line_ = false;  // it has left the port's queue, and is not stored yet
};

// Sends a file or a pipe. Lines that have already arrived are sent together.
class InputSender {
 public:
  InputSender(const Config& config, const SourceConfig& source, const SendOptions& options, Nanoseconds retry_for,
              const SerialLines::Warn& warn, std::unique_ptr<Sender> sender)
      : config_(config),
        source_(source),
        options_(options),
        retry_for_(retry_for),
        warn_(warn),
        sender_(std::move(sender)) {}

  SendReport run(int input, OutgoingMessage common) {
    if (options_.lines) common.id = id_of_lines(common, *sender_);
    PayloadReader reader(input, options_.lines, &source_, config_.spool.limits.max_record_bytes);
    for (std::uint64_t before = 0;; before = line_) {
      const Result<void> read = read_batch(reader, common);
      for (std::size_t sent = 0; sent < messages_.size() && !report_.failure;) sent += send_from(sent);
      if (!read && !report_.failure) report_.failure = at_line(line_ + 1, read.error());
      if (report_.failure || line_ == before) return report_;
    }
  }

 private:
  static constexpr std::uint64_t kBatchLines = 1000;
  static constexpr std::size_t kBatchBytes = std::size_t{1} << 20;

  Error at_line(std::uint64_t line, const Error& error) const {
    return options_.lines ? within(fmt::format("line {}", line), error) : error;
  }

  // Waits only for the first line.
  Result<void> read_batch(PayloadReader& reader, const OutgoingMessage& common) {
    messages_.clear();
    numbers_.clear();
    Bytes payload;
    for (std::size_t lines = 0, bytes = 0; lines < kBatchLines && bytes < kBatchBytes; ++lines) {
      const bool warned = reader.saw_carriage_return();
      const auto more = reader.next(payload, lines == 0);
      if (!warned && reader.saw_carriage_return())
        warn_(fmt::format("line {}: {}; {}", line_ + 1, kCarriageReturnProblem, kCarriageReturnRemedy));
      if (!more) return more.error();
      if (!*more) break;
      ++line_;
      if (options_.lines && (payload.empty() || filter_.skips(options_, payload, warn_))) continue;
      bytes += payload.size();
      numbers_.push_back(line_);
      OutgoingMessage& message = messages_.emplace_back(common);
      message.payload = std::exchange(payload, {});
      if (options_.lines && !message.id.empty()) message.id += '#' + std::to_string(line_);
    }
    return {};
  }

  // Returns how many messages are done.
  std::size_t send_from(std::size_t first) {
    // A line goes alone until one has been stored, so that a wrong subject or a reused id quarantines only one message.
    const SendResults results =
        sender_->send_some(std::span(messages_).subspan(first, was_new_ ? std::dynamic_extent : 1));
    const std::uint64_t last = numbers_[first + results.size() - 1];
    for (std::size_t i = 0; i < results.size(); ++i) {
      const std::size_t index = first + i;
      const Result<SendReceipt> receipt = results[i] ? results[i] : retry(index, results[i].error(), last);
      if (receipt) {
        count(*receipt, index);
        // If nothing is known about the others, they go together again.
        if (!results[i] && std::none_of(results.begin() + static_cast<std::ptrdiff_t>(i), results.end(), is_ok))
          return i + 1;
        continue;
      }
      while (++i < results.size()) {
        if (results[i]) count(*results[i], first + i);
      }
      Error error = receipt.error();
      if (const std::uint64_t through = std::max(retried_through_, last); through > numbers_[index])
        error.text += fmt::format("; later lines up to {} were already sent, and may be stored", through);
      report_.failure = at_line(numbers_[index], error);
    }
    return results.size();
  }

  static bool is_ok(const Result<SendReceipt>& result) { return result.ok(); }

  // `last` is the last line that was sent with it.
  Result<SendReceipt> retry(std::size_t index, const Error& error, std::uint64_t last) {
    const bool may_retry = has_sent_ && !messages_[index].id.empty() && retry_for_ > Nanoseconds(0);
    if (!may_retry || error.kind != ErrorKind::unavailable) return error;
    warn_(fmt::format("line {}: {}; retrying for up to {}", numbers_[index], error.text,
                      exact_duration_text(retry_for_)));
    retried_through_ = std::max(retried_through_, last);
    return resend(config_, source_, messages_[index], retry_for_, sender_);
  }

  void count(const SendReceipt& receipt, std::size_t index) {
    has_sent_ = true;
    // Only this run can have used a random id.
    const bool is_duplicate = receipt.duplicate && (!options_.id.empty() || numbers_[index] > retried_through_);
    was_new_ = !is_duplicate;
    ++(receipt.ignored ? report_.ignored : is_duplicate ? report_.duplicates : report_.stored);
    report_.reference = receipt.reference;
    report_.state = is_duplicate ? receipt.state : "";
    if (!report_.state.empty() && report_.state != "queued" && report_.state != "delivered")
      warn_(fmt::format("{} was stored before, but its state is {}; it may never arrive", report_.reference,
                        report_.state));
  }

  const Config& config_;
  const SourceConfig& source_;
  const SendOptions& options_;
  const Nanoseconds retry_for_;
  const SerialLines::Warn& warn_;
  std::unique_ptr<Sender> sender_;
  NmeaFilter filter_;
  std::vector<OutgoingMessage> messages_;
  std::vector<std::uint64_t> numbers_;            // their lines
  std::uint64_t line_ = 0, retried_through_ = 0;  // the last that was read, and the last that may be sent twice
  bool has_sent_ = false, was_new_ = false;
  SendReport report_;
};

Result<SendReport> send_serial_lines(const Config& config, const SourceConfig& source, const SendOptions& options,
                                     const OutgoingMessage& message, const SerialLines::Warn& warn) {
  if (options.file.empty() || options.file == "-") return bad_argument("--baud needs the port, such as /dev/ttyUSB0");
  if (!options.id.empty()) return bad_argument("--id would repeat after a restart; remove it");
  const std::stop_source stop = new_stop_source();
  Result<SendReport> report = SendReport();
  run_interruptible(stop, "holdfast: stopping after the lines that wait", [&] {
    const auto port = SerialLines::open({options.file, options.baud, options.framing, options.nmea}, warn);
    report = port ? SerialSender(config, source, options, **port, warn, stop).run(message) : port.error();
  });
  return report;
}

// Without a name, a source that only follows files is no candidate, because it takes no messages.
Result<const SourceConfig*> choose_receiving_source(const Config& config, const std::string& name) {
  const auto receives = [](const SourceConfig& source) {
    const auto* drop = std::any_cast<DropDirectory>(&source.origin);
    return !source.is_from_hub() && (drop == nullptr || !drop->only_reads);
  };
  if (name.empty() && std::ranges::count_if(config.sources, receives) == 1)
    return &*std::ranges::find_if(config.sources, receives);
  return choose_source(config, name);
}

}  // namespace

Result<Header> parse_header_option(std::string_view text) {
  const std::size_t colon = text.find(':');
  const std::string_view name = text.substr(0, colon);
  const auto is_visible = [](unsigned char c) { return c > 0x20 && c < 0x7f; };
  const auto is_control = [](unsigned char c) { return (c < 0x20 && c != '\t') || c == 0x7f; };
  if (colon == std::string_view::npos || name.empty() || !std::ranges::all_of(name, is_visible) ||
      std::ranges::any_of(text, is_control))
    return bad_argument("--header must be like 'Name: value', without control characters");
  return Header{std::string(name), std::string(trim_ends(text.substr(colon + 1), " \t"))};
}

Result<SendReport> send_messages(const Config& config, const SendOptions& options,
                                 const std::function<void(const std::string&)>& warn) {
  auto message = message_from(options);
  if (!message) return message.error();
  const auto retry_for = parse_duration(options.retry_for);
  if (!retry_for) return bad_argument("--retry-for " + duration_problem(options.retry_for));
  const auto source = choose_receiving_source(config, options.source);
  if (!source) return source.error();
  if (options.baud != 0) return send_serial_lines(config, **source, options, *message, warn);
  const auto input = open_input(options.file);
  if (!input) return input.error();
  if (const std::string warning = subject_warning(options, "send"); !warning.empty()) warn(warning);

  SendReport report;
  if (const auto own = check_own_listener(config, **source); !own) {
    report.failure = own.error();
    return report;
  }
  auto sender = (*source)->factory->create_sender();
  if (!sender) {
    if (sender.error().kind == ErrorKind::invalid) return sender.error();
    report.failure = sender.error();
    return report;
  }
  return InputSender(config, **source, options, *retry_for, warn, *std::move(sender)).run(input->get(), *message);
}

Result<std::optional<Error>> read_messages(const SendOptions& options, const SourceConfig* source, std::uint64_t limit,
                                           const std::function<void(const std::string&)>& warn,
                                           const std::function<Result<void>(OutgoingMessage)>& take) {
  const auto common = message_from(options);
  if (!common) return common.error();
  const auto input = open_input(options.file);
  if (!input) return input.error();
  if (const std::string warning = subject_warning(options, "preview"); !warning.empty()) warn(warning);
  PayloadReader reader(input->get(), options.lines, source, limit, "the limit of a preview");
  for (std::uint64_t line = 1;; ++line) {
    OutgoingMessage message = *common;
    const auto more = reader.next(message.payload);
    if (more && !*more) break;
    if (more && options.lines && message.payload.empty()) continue;
    if (options.lines && !options.id.empty()) message.id = fmt::format("{}#{}", options.id, line);
    if (const Result<void> taken = more ? take(std::move(message)) : more.error(); !taken)
      return std::optional(options.lines ? within(fmt::format("line {}", line), taken.error()) : taken.error());
  }
  if (reader.saw_carriage_return()) warn(fmt::format("{}; {}", kCarriageReturnProblem, kCarriageReturnRemedy));
  return std::optional<Error>();
}

Result<const SourceConfig*> choose_source(const Config& config, const std::string& name) {
  if (config.sources.empty()) return bad_argument("the configuration has no source; add a [[source]]");
  const auto is_local = [](const SourceConfig& source) { return !source.is_from_hub(); };
  if (name.empty() && std::ranges::count_if(config.sources, is_local) == 1)
    return &*std::ranges::find_if(config.sources, is_local);
  for (const SourceConfig& source : config.sources) {
    if (source.name == name) return &source;
  }
  return bad_argument("choose a source with --source; the configuration has: " +
                      join_each(config.sources, ", ", &SourceConfig::name));
}

}  // namespace holdfast
