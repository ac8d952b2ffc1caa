// The numbers of the pieces that a join lacks (P2 in RULES.md). Pure.
//
// Released devices read a receipt strictly, so the numbers travel in the outcome's detail, which must not be reworded:
//
//     cannot join NAME, because piece 2 of 8 is missing; REMEDY           0.6.0 names only the first
//     cannot join NAME, because pieces 1-3,7 of 8 are missing; REMEDY
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>

namespace holdfast {

using PieceNumbers = std::set<std::uint32_t>;

// `missing` is not empty. With many gaps, the last range also covers pieces that are there.
std::string missing_pieces_detail(std::string_view name, const PieceNumbers& missing, std::uint32_t count);
// The detail may come from a gateway. Unless it names pieces of a file with `count` pieces, the result has them all.
PieceNumbers parse_missing_pieces(std::string_view detail, std::uint32_t count);

}  // namespace holdfast
