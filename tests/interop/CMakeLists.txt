# The tests that a cross build runs under qemu-user: the format vectors, and what depends on word size, alignment or the
# processor. They form one program with few support files, so that the build stays short.
find_package(GTest REQUIRED)

set(sources
    crypto/bytes_test.cc crypto/crc32c_test.cc crypto/independent_reader_test.cc crypto/vectors_test.cc
    spool/format/manifest_test.cc spool/record/envelope_test.cc spool/record/identity_test.cc
    spool/fs/large_file_test.cc
    support/paths.cc support/patience.cc support/program.cc support/remove_tree.cc support/temporary_directory.cc
    support/sim/simulated_content.cc support/sim/simulated_disk.cc support/sim/simulated_file_system.cc
    support/sim/simulated_hands.cc support/sim/simulated_names.cc)
list(TRANSFORM sources PREPEND ${CMAKE_SOURCE_DIR}/tests/)
add_executable(portability_tests ${sources})
set_target_properties(portability_tests PROPERTIES UNITY_BUILD OFF)
target_link_libraries(portability_tests PRIVATE holdfast_spool PkgConfig::sodium fmt::fmt GTest::gtest_main)
# Only the test cases are unoptimized: the libraries are those of the packaged program.
target_compile_options(portability_tests PRIVATE -O0 -U_FORTIFY_SOURCE -Wno-sign-conversion -Wno-conversion)
target_compile_definitions(portability_tests PRIVATE HOLDFAST_SOURCE_DIR="${CMAKE_SOURCE_DIR}" HOLDFAST_BUILD_DIR=""
                           HOLDFAST_BINARY="" HOLDFAST_SLOW_SYNC="" HOLDFAST_WITH_CLOCK="")
