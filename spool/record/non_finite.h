// Reads the NaN and Infinity that Python, C and JavaScript programs write into JSON. Pure.
#pragma once

#include "spool/record/payload_field.h"

namespace holdfast {

// The object or array with null for each `nan`, and the string "Infinity" or "-Infinity" for each `inf` or `infinity`,
// in any case and with any sign. Nothing if it has none, or would still not be JSON. Time is linear in the payload.
std::optional<Bytes> without_non_finite(ByteView payload);
// Likewise, but with a zero and spaces for each, so that every name and value keeps its position.
std::optional<Bytes> with_blanked_non_finite(ByteView payload);

// A payload whose NaN and Infinity are read as without_non_finite() does. The payload must outlive it. One thread.
class FiniteView {
 public:
  explicit FiniteView(ByteView payload) : view_(payload) {}
  FiniteView(const FiniteView&) = delete;
  FiniteView& operator=(const FiniteView&) = delete;

  // Parses the payload at the first call.
  const PayloadView& get() const;

 private:
  mutable PayloadView view_;
  mutable std::optional<Bytes> finite_;
  mutable bool is_checked_ = false;
};

// Like find_field(), but such words in other fields do no harm.
std::variant<FieldValue, Reason> find_key_field(const FieldPath& path, const PayloadView& payload);
inline std::variant<FieldValue, Reason> find_key_field(const FieldPath& path, ByteView payload) {
  return find_key_field(path, PayloadView(payload));
}

}  // namespace holdfast
