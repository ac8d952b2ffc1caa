#include "tests/support/servers/nats_consumer_states.h"

#include <fmt/format.h>
#include <sys/socket.h>

#include <array>
#include <boost/json.hpp>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <vector>

#include "tests/support/net/http_connection.h"
#include "tests/support/patience.h"
#include "tests/support/program.h"

namespace holdfast {
namespace {

// Stream sequences are of no use here: the server skips filtered messages without saving that.
struct ConsumerProgress {
  std::uint64_t deliveries = 0;
  std::uint64_t unacknowledged = 0;

  bool has_reached(const ConsumerProgress& other) const {
    return deliveries == other.deliveries ? unacknowledged <= other.unacknowledged : deliveries > other.deliveries;
  }
};

struct ReportedConsumer {
  std::string directory;
  ConsumerProgress progress;
};

// An empty state reads as that of a new consumer.
ConsumerProgress parse_consumer_state(const std::string& state) {
  std::istringstream in(state);
  in.ignore(2);  // magic number and version
  // Varints: the ack floor and the last delivery, each as a consumer and a stream sequence, then the pending count.
  std::array<std::uint64_t, 5> fields{};
  for (std::uint64_t& field : fields) {
    char byte = 0;
    for (int shift = 0; shift < 64 && in.get(byte); shift += 7) {
      field |= static_cast<std::uint64_t>(byte & 0x7f) << shift;
      if ((byte & 0x80) == 0) break;
    }
  }
  return {fields[2], fields[4]};
}

// The monitoring port needs no credentials and covers all accounts. Null if it does not respond.
boost::json::value fetch_jetstream_report(int monitor_port) {
  const HttpConnection connection(monitor_port);
  connection.send("GET /jsz?accounts=true&streams=true&consumers=true HTTP/1.0\r\n\r\n");
  std::string response;
  std::array<char, 4096> buffer{};
  for (ssize_t got = 0; (got = ::recv(connection.descriptor(), buffer.data(), buffer.size(), 0)) > 0;)
    response.append(buffer.data(), static_cast<std::size_t>(got));
  const std::size_t body = response.find("\r\n\r\n");
  if (body == std::string::npos) return nullptr;
  boost::system::error_code error;
  return boost::json::parse(response.substr(body), error);
}

std::vector<ReportedConsumer> reported_consumers(const boost::json::value& report, const std::string& store) {
  const auto list = [](const boost::json::value& parent, const char* key) {
    const auto* found = parent.as_object().if_contains(key);
    return found != nullptr && found->is_array() ? found->as_array() : boost::json::array();
  };
  std::vector<ReportedConsumer> consumers;
  for (const auto& account : list(report, "account_details")) {
    for (const auto& stream : list(account, "stream_detail")) {
      for (const auto& consumer : list(stream, "consumer_detail")) {
        if (!consumer.is_object()) continue;  // it is being deleted
        consumers.push_back(
            {fmt::format("{}/jetstream/{}/streams/{}/obs/{}", store, account.at("id").as_string().c_str(),
                         stream.at("name").as_string().c_str(), consumer.at("name").as_string().c_str()),
             {consumer.at("delivered").at("consumer_seq").to_number<std::uint64_t>(),
              consumer.at("num_ack_pending").to_number<std::uint64_t>()}});
      }
    }
  }
  return consumers;
}

}  // namespace

NatsConsumerStates await_consumer_states(int monitor_port, const std::string& store) {
  NatsConsumerStates states;
  std::map<std::string, ConsumerProgress> first_seen;
  boost::json::value report;
  const auto all_saved = [&] {
    report = fetch_jetstream_report(monitor_port);
    if (!report.is_object()) return false;
    if (report.as_object().contains("meta_cluster")) return true;
    states.clear();
    for (const auto& [directory, progress] : reported_consumers(report, store)) {
      if (!std::filesystem::exists(directory)) continue;  // it is kept in memory
      const std::string path = directory + "/o.dat";
      states[path] = file_text(path);
      const ConsumerProgress saved = parse_consumer_state(states[path]);
      // The file of a busy consumer never has the current position, and that of a recreated one never has the first.
      const ConsumerProgress& first = first_seen.try_emplace(path, progress).first->second;
      if (!saved.has_reached(first) && !saved.has_reached(progress)) return false;
    }
    return true;
  };
  if (eventually(all_saved)) return states;
  fmt::print(stderr, "nats-server does not save its consumers in {}; it reports: {}\n", store,
             boost::json::serialize(report));
  std::abort();
}

void restore_consumer_states(const NatsConsumerStates& states) {
  for (const auto& [path, state] : states) {
    if (std::filesystem::exists(path) && std::filesystem::is_empty(path)) std::ofstream(path) << state;
  }
}

}  // namespace holdfast
