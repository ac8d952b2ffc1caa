// A map that forgets its oldest entries. It keeps at least the last `least` that were added, and at most twice as many.
// Threads: one at a time.
#pragma once

#include <cstddef>
#include <map>
#include <utility>

namespace holdfast {

template <typename Key, typename Value>
class RecentMap {
 public:
  explicit RecentMap(std::size_t least) : least_(least) {}

  bool empty() const { return recent_.empty() && older_.empty(); }
  // Null if there is none. Valid until the next change.
  const Value* find(const Key& key) const {
    for (const auto* entries : {&recent_, &older_}) {
      if (const auto found = entries->find(key); found != entries->end()) return &found->second;
    }
    return nullptr;
  }
  void set(const Key& key, Value value) {
    if (recent_.size() >= least_) older_ = std::exchange(recent_, {});
    recent_.insert_or_assign(key, std::move(value));
  }
  void erase(const Key& key) {
    recent_.erase(key);
    older_.erase(key);
  }

 private:
  const std::size_t least_;
  std::map<Key, Value> recent_, older_;
};

}  // namespace holdfast
