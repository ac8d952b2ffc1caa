// Implemented by the factory of a listener, whose `producers_retry` says that producers resend what it did not take.
#pragma once

namespace holdfast {

class RetriedInput {
 public:
  virtual bool producers_retry() const = 0;

 protected:
  ~RetriedInput() = default;
};

}  // namespace holdfast
