// The caller's memo. It is written only with settlements, a transaction of the index, or the inventory (R240).

#include <utility>

#include "spool/engine/parts.h"

namespace holdfast {

void Spool::set_memo(Bytes content) {
  CHECK(content.size() <= kMostMemoBytes);
  const auto state = parts_->catalog.lock_state();
  if (content != state->memo.content) state->memo = {state->memo.version + 1, std::move(content)};
}

Result<void> Spool::sync_memo() {
  if (const auto error = parts_->storage.life.over()) return *error;
  return parts_->storage.life.checked(parts_->catalog.save_memo(Durability::durable));
}

Bytes Spool::memo() const {
  return parts_->catalog.lock_state()->memo.content;
}

}  // namespace holdfast
