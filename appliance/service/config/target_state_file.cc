#include "appliance/service/config/target_state_file.h"

#include <utility>

#include "appliance/base/locked_file.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxTargetStateBytes = std::size_t{16} << 20;  // it is read and written whole

class TargetStateFile final : public TargetStateStore {
 public:
  explicit TargetStateFile(std::string path) : path_(std::move(path)) {}

  std::string read() const override {
    auto text = read_state_file(path_, kMaxTargetStateBytes);
    return text ? *std::move(text) : std::string();
  }

  Result<void> update(const Change& change) const override {
    const auto file = LockedFile::open(path_, FileKind::state);
    if (!file) return file.error();
    return file->replace(change(read()));
  }

 private:
  const std::string path_;
};

}  // namespace

std::string target_state_name(const std::string& target) {
  return "target-" + target + ".state";
}

std::shared_ptr<const TargetStateStore> target_state_file(const std::string& state_dir, const std::string& target) {
  return std::make_shared<TargetStateFile>(state_dir + '/' + target_state_name(target));
}

}  // namespace holdfast
