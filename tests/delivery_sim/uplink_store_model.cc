#include "tests/delivery_sim/uplink_store_model.h"

#include "forwarder/uplink/uplink_store.h"

namespace holdfast {
namespace {

std::optional<UplinkRecord> saved_uplink;  // a scenario has at most one uplink

}  // namespace

void sim::erase_uplink_state() {
  saved_uplink.reset();
}

FileSystem& sim::unused_file_system() {
  static const auto files = open_posix_file_system(".");
  CHECK(files.ok());
  return **files;
}

std::vector<std::string> stored_uplinks(FileSystem&) {
  return {};
}

UplinkStore::UplinkStore(FileSystem& files, const std::string& uplink) : files_(files), slots_(files, uplink, 0) {}

Result<std::optional<UplinkRecord>> UplinkStore::load() {
  return saved_uplink;
}

Result<void> UplinkStore::save(const UplinkRecord& record) {
  saved_uplink = record;
  return {};
}

}  // namespace holdfast
