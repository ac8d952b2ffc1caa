// The header that makes a record a piece of a large file. forwarder/encoding/file_piece.h has its format.
#pragma once

#include <string_view>

namespace holdfast {

inline constexpr std::string_view kPieceHeader = "Holdfast-Piece";
// In a closing piece, if the device knew the time: when its source began the file, in seconds since 1970.
inline constexpr std::string_view kFileBeganHeader = "Holdfast-Began";

}  // namespace holdfast
