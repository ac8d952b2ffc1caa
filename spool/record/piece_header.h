// The header that makes a record a piece of a large file. forwarder/encoding/file_piece.h has its format.
#pragma once

#include <string_view>

namespace holdfast {

inline constexpr std::string_view kPieceHeader = "Holdfast-Piece";

}  // namespace holdfast
