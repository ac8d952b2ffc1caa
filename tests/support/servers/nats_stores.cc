#include "tests/support/servers/nats_stores.h"

#include <map>
#include <mutex>

#include "tests/support/program.h"

namespace holdfast {
namespace {

std::mutex nats_stores_mutex;
std::map<std::string, std::string> nats_logs_by_store;

}  // namespace

void register_nats_store(const std::string& store, const std::string& log_file) {
  const std::lock_guard lock(nats_stores_mutex);
  nats_logs_by_store[store] = log_file;
}

std::optional<std::string> find_nats_store(const std::string& server_id) {
  if (server_id.empty()) return std::nullopt;
  const std::lock_guard lock(nats_stores_mutex);
  for (const auto& [store, log_file] : nats_logs_by_store) {
    if (file_text(log_file).find(server_id) != std::string::npos) return store;
  }
  return std::nullopt;
}

}  // namespace holdfast
