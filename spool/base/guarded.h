// A value that can be reached only while its mutex is held. A function that needs the lock takes the handle.
//
//     guarded.lock()->f();                // locked until the end of the full expression
//     const auto value = guarded.lock();  // locked until the end of the scope
//
// The mutex is not recursive, so one expression must not call lock() twice.
#pragma once

#include <memory>
#include <mutex>
#include <utility>

namespace holdfast {

template <typename T, typename Mutex = std::mutex>
class Guarded {
 public:
  class [[nodiscard]] Locked {
   public:
    explicit Locked(Guarded& guarded) : lock_(guarded.mutex_), value_(guarded.value_.get()) {}
    T* operator->() const { return value_; }

    // Releases the lock while `work` runs, so that it can take a lock that comes earlier in the lock order.
    auto unlocked(const auto& work) {
      lock_.unlock();
      auto result = work();
      lock_.lock();
      return result;
    }

   private:
    std::unique_lock<Mutex> lock_;
    T* value_;
  };

  explicit Guarded(std::unique_ptr<T> value) : value_(std::move(value)) {}
  Locked lock() { return Locked(*this); }

 private:
  Mutex mutex_;
  const std::unique_ptr<T> value_;
};

}  // namespace holdfast
