#include "forwarder/targets/sql/postgres/postgres_arrays.h"

#include <fmt/format.h>

#include <algorithm>

#include "forwarder/targets/sql/model/sql_json.h"

namespace holdfast {
namespace {

// For fewer rows, the longer statement would cost more than the arrays save. A pooler gets it with each batch.
constexpr std::size_t kFewestPackedRows = 8;
constexpr std::uint32_t kByteaOid = 17, kTextOid = 25;

// The values of one column, among those of whole rows.
struct ColumnValues {
  const SqlValue* first;
  std::size_t stride, count;

  const SqlValue& operator[](std::size_t row) const { return first[row * stride]; }
  bool is_constant() const {
    for (std::size_t row = 1; row < count; ++row) {
      if ((*this)[row].form != first->form || as_text((*this)[row].view()) != as_text(first->view())) return false;
    }
    return true;
  }
};

// The user may lack the privilege to name any other type, and an array cannot hold arrays.
bool has_plain_array(const SqlType* type) {
  if (type->kind == SqlType::Kind::binary) return type->declaration == "bytea";
  return type->kind != SqlType::Kind::other || type->declaration == "boolean" || type->declaration == "uuid";
}

// It has no length or precision, so that only the column itself rounds or refuses a value.
std::string element_type_of(const SqlType& type) {
  if (type.kind == SqlType::Kind::text || type.kind == SqlType::Kind::json) return "text";
  if (type.kind == SqlType::Kind::floating && type.name != "real") return "float8";
  return type.zoned ? type.name + "tz" : type.name;
}

void append_int32(std::string& out, std::size_t number) {
  for (int shift = 24; shift >= 0; shift -= 8) out.push_back(static_cast<char>(number >> shift));
}

// It needs no escapes.
SqlValue binary_array(const ColumnValues& column, std::uint32_t element_type) {
  std::string out;
  // One dimension, which may have NULLs and begins at 1.
  for (const std::size_t word : std::initializer_list<std::size_t>{1, 1, element_type, column.count, 1})
    append_int32(out, word);
  for (std::size_t row = 0; row < column.count; ++row) {
    const std::string_view text = as_text(column[row].view());
    append_int32(out, column[row].form == SqlValue::Form::null ? UINT32_MAX : text.size());
    out.append(text);
  }
  return {SqlValue::Form::bytes, std::move(out), {}};
}

// Numbers and times need no quotes, which saves two bytes each. The server keeps the spaces within an element.
bool is_bare_element(std::string_view text) {
  for (const char c : text) {
    if ((c < '-' || c > ':') && c != '+' && c != 'Z' && c != ' ') return false;
  }
  return !text.empty() && text.front() != ' ' && text.back() != ' ';
}

SqlValue array_literal(const ColumnValues& column) {
  std::string out = "{";
  for (std::size_t row = 0; row < column.count; ++row) {
    if (row > 0) out.push_back(',');
    const SqlValue& value = column[row];
    const std::string_view text = as_text(value.view());
    if (value.form == SqlValue::Form::null) {
      out.append("NULL");
    } else if (is_bare_element(text)) {
      out.append(text);
    } else {
      append_quoted_element(out, value);
    }
  }
  return sql_text(std::move(out) + '}');
}

}  // namespace

// unnest() fills shorter arrays with NULL, so the first one is always whole.
std::string pack_postgres_rows(std::span<const SqlType* const> types, std::span<const SqlValue> rows,
                               std::vector<SqlValue>& parameters) {
  using enum SqlType::Kind;
  if (types.empty() || rows.size() < kFewestPackedRows * types.size() || !std::ranges::all_of(types, has_plain_array))
    return {};
  std::string values, arrays;
  for (std::size_t i = 0; i < types.size(); ++i) {
    const SqlType& type = *types[i];
    ColumnValues column{&rows[i], types.size(), rows.size() / types.size()};
    const bool is_text = type.kind == text || type.kind == json, may_be_single = i > 0 && is_text;
    if (may_be_single && column.is_constant()) column.count = 1;
    while (i > 0 && !is_text && column.count > 1 && column[column.count - 1].form == SqlValue::Form::null)
      --column.count;
    SqlValue array =
        is_text || type.kind == binary ? binary_array(column, is_text ? kTextOid : kByteaOid) : array_literal(column);
    // The inbox and the table share the records' keys.
    const bool is_shared = is_text && !parameters.empty() && parameters.front().own == array.own;
    if (!is_shared) parameters.push_back(std::move(array));
    const std::string place = fmt::format("${}::{}[]", is_shared ? 1 : parameters.size(), element_type_of(type));
    const char* const comma = i == 0 ? "" : ",";
    arrays += fmt::format("{}unnest({}) c{}", comma, place, i);
    values += may_be_single ? fmt::format(",CASE cardinality({0}) WHEN 1 THEN ({0})[1] ELSE c{1} END", place, i)
                            : fmt::format("{}c{}", comma, i);
    if (type.kind == json) values += "::" + type.declaration;
  }
  return fmt::format("SELECT {} FROM (SELECT {}) sent", values, arrays);
}

}  // namespace holdfast
