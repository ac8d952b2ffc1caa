#include "spool/record/non_finite.h"

#include <string>
#include <string_view>
#include <utility>

#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// Of the word that `text` starts with, including its sign; 0 if there is none.
std::size_t non_finite_size(std::string_view text) {
  const std::size_t sign = text.starts_with('-') || text.starts_with('+') ? 1 : 0;
  for (const std::string_view word : {"nan", "infinity", "inf"}) {
    if (equal_ignoring_case(text.substr(sign, word.size()), word)) return sign + word.size();
  }
  return 0;
}

// The position of the closing quote, or the end of the text.
std::size_t end_of_quoted(std::string_view text, std::size_t at) {
  while ((at = text.find('"', at + 1)) != std::string_view::npos) {
    const std::size_t backslashes = at - 1 - text.find_last_not_of('\\', at - 1);
    if (backslashes % 2 == 0) return at;
  }
  return text.size();
}

enum class NonFiniteForm : std::uint8_t { null, quoted_infinity, blanked };

// A match within a longer word needs no care, because the result is then not JSON.
std::optional<Bytes> replace_non_finite(ByteView payload, NonFiniteForm form) {
  const std::string_view text = as_text(payload);
  std::string json;
  std::size_t copied = 0;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const char c = ascii_lower(text[at]);
    if (c == '"') at = end_of_quoted(text, at);
    const std::size_t size = c == 'n' || c == 'i' || c == '-' || c == '+' ? non_finite_size(text.substr(at)) : 0;
    if (size == 0) continue;
    const char* infinity = c == '-' ? R"("-Infinity")" : R"("Infinity")";
    const bool is_null = form == NonFiniteForm::null || ascii_lower(text[at + size - 1]) == 'n';
    json.append(text.substr(copied, at - copied));
    if (form == NonFiniteForm::blanked) {
      json.append("0").append(size - 1, ' ');
    } else {
      json.append(is_null ? "null" : infinity);
    }
    copied = at + size;
    at = copied - 1;
  }
  if (copied == 0) return std::nullopt;
  json.append(text.substr(copied));
  if (payload_as_written(as_bytes(json)).value_or("null") == "null") return std::nullopt;
  return Bytes(json.begin(), json.end());
}

}  // namespace

// The first pass refuses such a word as a member's name.
std::optional<Bytes> without_non_finite(ByteView payload) {
  if (!replace_non_finite(payload, NonFiniteForm::null)) return std::nullopt;
  return replace_non_finite(payload, NonFiniteForm::quoted_infinity);
}

std::optional<Bytes> with_blanked_non_finite(ByteView payload) {
  if (!replace_non_finite(payload, NonFiniteForm::null)) return std::nullopt;
  return replace_non_finite(payload, NonFiniteForm::blanked);
}

const PayloadView& FiniteView::get() const {
  if (!std::exchange(is_checked_, true) && view_.json().error()) {
    finite_ = without_non_finite(view_.bytes());
    if (finite_) view_ = PayloadView(*finite_);
  }
  return view_;
}

std::variant<FieldValue, Reason> find_key_field(const FieldPath& path, const PayloadView& payload) {
  auto found = payload.field(path, PathMatch::exact);
  const bool is_not_json = found == decltype(found)(Reason::not_json);
  const auto json = is_not_json ? replace_non_finite(payload.bytes(), NonFiniteForm::null) : std::nullopt;
  auto other = json ? find_field(path, *json) : Reason::not_json;
  return std::holds_alternative<FieldValue>(other) ? std::move(other) : std::move(found);
}

}  // namespace holdfast
