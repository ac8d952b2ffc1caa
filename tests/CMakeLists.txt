find_package(GTest REQUIRED)
pkg_check_modules(test_sodium REQUIRED IMPORTED_TARGET libsodium)

# With a warm compiler cache, linking the test programs is most of the build.
find_program(LLD ld.lld)
if(LLD)
  # libstdc++ comes first, or lld takes std::string's members from support objects that need the whole project.
  add_link_options(-fuse-ld=lld $<$<LINK_LANGUAGE:CXX>:-lstdc++>)
endif()

# What several tests share: the simulated file system and clock, processes, real servers.
file(GLOB_RECURSE support CONFIGURE_DEPENDS support/*.cc)
add_library(holdfast_test_support STATIC ${support})
target_include_directories(holdfast_test_support PUBLIC ${CMAKE_SOURCE_DIR})
target_link_libraries(holdfast_test_support PUBLIC GTest::gtest Boost::json fmt::fmt Threads::Threads PRIVATE PkgConfig::test_sodium)
holdfast_group_by_folder(holdfast_test_support)
set_source_files_properties(support/paths.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
set(CMAKE_UNITY_BUILD OFF)

# -Og compiles a third faster than -O1, which repays its cost only in the code that the crash tests run.
function(optimize target)
  if(CMAKE_BUILD_TYPE STREQUAL Debug AND CMAKE_CXX_FLAGS_DEBUG MATCHES "-Og")
    target_compile_options(${target} PRIVATE -O1)
  endif()
endfunction()
optimize(holdfast_crypto)
optimize(holdfast_spool)
optimize(holdfast_test_support)

# Most test cases take longer to optimize than to run, so they are compiled without optimization and share a
# precompiled header. The product and the support library are optimized.
file(CONFIGURE OUTPUT empty.cc CONTENT "")
add_library(test_headers OBJECT ${CMAKE_CURRENT_BINARY_DIR}/empty.cc)
target_link_libraries(test_headers PRIVATE holdfast_test_support)
target_compile_options(test_headers PRIVATE -O0)
target_precompile_headers(test_headers PRIVATE <gtest/gtest.h> <fmt/format.h> <algorithm> <chrono> <condition_variable>
                          <deque> <filesystem> <fstream> <functional> <future> <mutex> <random> <regex> <span> <thread>)
function(compile_quickly target)
  target_compile_options(${target} PRIVATE -O0 $<$<CXX_COMPILER_ID:GNU>:-fpch-preprocess>)
  target_precompile_headers(${target} REUSE_FROM test_headers)
endfunction()

# The crash tests spend most of their time allocating keys and running SQLite, which is faster when linked statically.
add_library(plain_memory OBJECT support/plain_memory.c)
target_link_libraries(plain_memory PRIVATE PkgConfig::test_sodium PkgConfig::sqlite3)
target_link_options(plain_memory INTERFACE LINKER:--wrap=sodium_malloc,--wrap=sodium_mprotect_readonly,--wrap=sodium_free)
find_library(STATIC_SQLITE libsqlite3.a HINTS ${sqlite3_LIBDIR})
function(link_as_crash_test target)
  if(HOLDFAST_SANITIZE)
    return()
  endif()
  target_link_libraries(${target} PRIVATE plain_memory)
  if(STATIC_SQLITE)
    target_link_libraries(${target} PRIVATE $<LINK_LIBRARY:WHOLE_ARCHIVE,${STATIC_SQLITE}>)
  endif()
endfunction()

# Preloaded into the program where a test wants a slow medium.
add_library(slow_sync MODULE support/slow_sync.c)
target_compile_options(slow_sync PRIVATE -Wno-pedantic)
target_link_libraries(slow_sync PRIVATE ${CMAKE_DL_LIBS})

# Between a server and the kernel where a test wants the server's clock to be wrong.
add_executable(with_clock support/with_clock.c)
add_dependencies(holdfast_test_support with_clock)

# An absolute path in a compile command makes ccache miss in another clone, so only this file gets them.
set_property(SOURCE support/paths.cc PROPERTY COMPILE_DEFINITIONS
             HOLDFAST_SOURCE_DIR="${CMAKE_SOURCE_DIR}" HOLDFAST_BUILD_DIR="${CMAKE_BINARY_DIR}"
             HOLDFAST_BINARY="$<TARGET_FILE:holdfast>" HOLDFAST_SLOW_SYNC="$<TARGET_FILE:slow_sync>"
             HOLDFAST_WITH_CLOCK="$<TARGET_FILE:with_clock>")

# What a test of a room may see: its room and those below it.
set(sees_crypto holdfast_spool)
set(sees_spool holdfast_spool)
set(sees_forwarder holdfast_forwarder)
set(sees_house GTest::gtest)

# What needs neither the program nor a server of ours: what the sanitizers are for.
add_custom_target(room_tests)
# What the tests without the labels `repeat` and `vm` need.
add_custom_target(default_tests)
add_dependencies(default_tests room_tests holdfast)

# These start first, as do programs that run in shards: a fresh build tree has no timing history.
string(JOIN | slow_programs sql_fault sql_target sql certification full_disk unsettled nats_source
       nats_upstream memory fleet index_crash uplink_link gateway_parity gateway_failover large_records
       urgent_delivery delivery_rules spool_retention small_disk tidy)

# One program per test file: <room>/.../<name>_test.cc becomes <room>_<name>_test, labelled with its room.
file(GLOB_RECURSE cases CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} *_test.cc)
foreach(case ${cases})
  get_filename_component(room ${case} DIRECTORY)
  string(REGEX REPLACE "/.*" "" room "${room}")
  get_filename_component(name ${case} NAME_WE)
  if(room)
    set(program ${room}_${name})
  else()
    set(room house)
    set(program ${name})
  endif()
  set(sees holdfast_appliance)
  if(DEFINED sees_${room})
    set(sees ${sees_${room}})
  endif()
  add_executable(${program} ${case})
  target_link_libraries(${program} PRIVATE holdfast_test_support ${sees} PkgConfig::test_sodium GTest::gtest_main)
  add_dependencies(default_tests ${program})
  if(room MATCHES "^(integration|identity)$")
    add_dependencies(${program} holdfast slow_sync)
  elseif(NOT room STREQUAL house)
    add_dependencies(room_tests ${program})
  endif()
  target_compile_options(${program} PRIVATE -Wno-sign-conversion -Wno-conversion)
  if(NOT name MATCHES "^(.*_crash|tidy)_test$")
    compile_quickly(${program})
  else()
    optimize(${program})
  endif()
  if(name MATCHES "_crash_test$")
    link_as_crash_test(${program})
  endif()
  # The longest are cut in pieces, which run side by side.
  set(shards 1)
  if(name STREQUAL spool_crash_test)
    set(shards 6)
  elseif(name STREQUAL streams_back_test OR program MATCHES "^integration_(certify_|nats_source)|sql_deployment")
    set(shards 3)
  elseif(program MATCHES "^(forwarder_target_contract|integration_(gateway|carry))_test$")
    set(shards 2)
  endif()
  math(EXPR last "${shards} - 1")
  foreach(shard RANGE ${last})
    set(test ${program})
    if(shards GREATER 1)
      set(test ${program}_${shard})
    endif()
    # Where slow_sync is preloaded, the sanitizer's library comes behind it.
    set(environment GTEST_TOTAL_SHARDS=${shards} GTEST_SHARD_INDEX=${shard} ASAN_OPTIONS=verify_asan_link_order=0
                    TSAN_OPTIONS=suppressions=${CMAKE_CURRENT_SOURCE_DIR}/tsan.supp)
    # A suite that takes SpoolWorld's default runs twice: with packs, and with one file per record.
    set(variants ${test})
    if(case MATCHES "^spool/(engine|files)/" AND NOT name MATCHES "pack|retention|expiry|gauge|unwritten")
      list(APPEND variants ${test}_unpacked)
    endif()
    foreach(variant ${variants})
      set(command $<TARGET_FILE:${program}>)
      # The crash tests never wait. Two run from the start, on the processor time that the other tests leave.
      if(name STREQUAL spool_crash_test)
        list(PREPEND command nice -n 5)
      endif()
      add_test(NAME ${variant} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/support/with_cpu_time.sh ${command})
      set(labels ${room})
      if(variant MATCHES "_unpacked$")
        list(APPEND environment HOLDFAST_TEST_UNPACKED=1)
        list(APPEND labels repeat)
      endif()
      set_tests_properties(${variant} PROPERTIES LABELS "${labels}" TIMEOUT 900 ENVIRONMENT "${environment}")
      if(name STREQUAL spool_crash_test)
        math(EXPR queue "${shard} % 2")
        set_tests_properties(${variant} PROPERTIES COST 1000 RESOURCE_LOCK crash_queue_${queue})
      elseif(shards GREATER 1 OR name MATCHES "^(${slow_programs})_test$")
        set_tests_properties(${variant} PROPERTIES COST 100)
      endif()
    endforeach()
  endforeach()
endforeach()

# This case measures startup time, so it must not compete with the other tests.
set(timed_case Start.OfAnEmptySpool_IsReadyAtOnce)
set_property(TEST integration_life_test APPEND PROPERTY ENVIRONMENT GTEST_FILTER=-${timed_case})
add_test(NAME integration_startup_time COMMAND integration_life_test --gtest_filter=${timed_case})
set_tests_properties(integration_startup_time PROPERTIES LABELS integration TIMEOUT 900 RUN_SERIAL ON)

add_test(NAME integration_format_v2_test COMMAND integration_format_v1_test)
set_tests_properties(integration_format_v2_test PROPERTIES LABELS integration TIMEOUT 900
                     ENVIRONMENT HOLDFAST_FIXTURE=${CMAKE_CURRENT_SOURCE_DIR}/fixtures/format-v2.tar.xz)

add_test(NAME allowed_includes COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint/includes.py)
set_tests_properties(allowed_includes PROPERTIES LABELS house)

add_subdirectory(delivery_sim)
add_subdirectory(odbc)
add_subdirectory(fuzz)
add_subdirectory(bench)
add_subdirectory(powercut)
add_subdirectory(identity)
add_subdirectory(packaging)
