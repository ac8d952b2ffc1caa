// Where a point's measurement, a tag or its time comes from, in the notation of SQL columns. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "forwarder/clients/subject_template.h"
#include "spool/record/field_path.h"

namespace holdfast {

class PointSource {
 public:
  // "field:PATH", "header:NAME", "site", "subject", "source", "stream", "clock", or a template like "{2}".
  static std::optional<PointSource> parse(std::string_view text);
  static PointSource constant(std::string_view text);

  // Empty if the record has no value. The result may point into `buffer`. `site` is this appliance's.
  std::string_view value(const Delivery& delivery, ByteView payload, const std::string& site,
                         std::string& buffer) const;
  // Why value() is empty, for an operator.
  std::string explain_missing(ByteView payload) const;

  bool is_site() const { return type_ == Type::site || (type_ == Type::from_template && text_ == "{site}"); }
  bool is_from_message() const { return type_ <= Type::from_template; }
  // The name that its JSON field would have as a field of the point.
  std::optional<std::string> field_name() const;

 private:
  enum class Type : std::uint8_t { field, header, from_template, site, subject, source, stream, clock, constant };

  Type type_ = Type::constant;
  std::string text_;  // without "field:" or "header:"
  FieldPath path_;
  SubjectTemplate template_;
};

}  // namespace holdfast
