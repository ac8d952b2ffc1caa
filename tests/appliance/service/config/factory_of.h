// Access to the type-specific part of a parsed [[source]] or [[target]].
#pragma once

namespace holdfast {

// Throws, and so fails the test, if the table has another type.
template <typename Factory, typename Table>
const Factory& factory_of(const Table& table) {
  return dynamic_cast<const Factory&>(*table.factory);
}

}  // namespace holdfast
