# What the guest runs, and what cuts its power: tests/powercut/run.sh puts them together.
add_library(powercut_box OBJECT guest_main.cc box.cc messages.cc outside.cc)
target_link_libraries(powercut_box PUBLIC holdfast_spool fmt::fmt Threads::Threads)
target_compile_options(powercut_box PRIVATE -Wno-sign-conversion -Wno-conversion)
add_executable(powercut_guest)
target_link_libraries(powercut_guest PRIVATE powercut_box)

add_executable(powercut_rig rig_main.cc write_log.cc outside.cc)
target_link_libraries(powercut_rig PRIVATE holdfast_test_support holdfast_spool)
target_compile_options(powercut_rig PRIVATE -Wno-sign-conversion -Wno-conversion)

# The spool with one rule taken out, for the guest and for the tests on the simulated file system: one of the two must find
# it. An object of ours comes before the archive's member of the same name.
set(suites crash rules edges older rot full)
list(TRANSFORM suites REPLACE ".+" "$<TARGET_OBJECTS:spool_spool_\\0_test>")

find_program(PATCH patch REQUIRED)
file(GLOB mutants CONFIGURE_DEPENDS mutants/*.patch)
foreach(patch ${mutants})
  get_filename_component(name ${patch} NAME_WE)
  file(STRINGS ${patch} target REGEX "^--- a/")
  string(REPLACE "--- a/" "" source ${target})
  set_source_files_properties(${CMAKE_SOURCE_DIR}/${source} TARGET_DIRECTORY holdfast_spool
                              PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
  set(mutated ${CMAKE_CURRENT_BINARY_DIR}/${name}/${source})
  get_filename_component(directory ${mutated} DIRECTORY)
  add_custom_command(OUTPUT ${mutated} DEPENDS ${patch} ${CMAKE_SOURCE_DIR}/${source}
    COMMAND ${CMAKE_COMMAND} -E make_directory ${directory}
    COMMAND ${PATCH} --quiet --fuzz=0 -o ${mutated} ${CMAKE_SOURCE_DIR}/${source} ${patch})
  add_library(mutant_${name} OBJECT ${mutated})
  target_link_libraries(mutant_${name} PUBLIC holdfast_spool PRIVATE fmt::fmt)
  add_executable(powercut_guest_${name} EXCLUDE_FROM_ALL)
  target_link_libraries(powercut_guest_${name} PRIVATE powercut_box mutant_${name})
  # Only their own suites reach key rotation and expiry, and those suites would only delay the other mutants.
  set(filter *)
  if(name MATCHES "^pack-")
    add_executable(spool_mutant_${name} $<TARGET_OBJECTS:spool_pack_test> $<TARGET_OBJECTS:spool_spool_crash_test>)
    set(filter Pack.*:*/packs)
  elseif(source MATCHES "key_rotation")
    add_executable(spool_mutant_${name} $<TARGET_OBJECTS:spool_spool_key_test>)
  elseif(source MATCHES "engine/drop")
    add_executable(spool_mutant_${name} $<TARGET_OBJECTS:spool_spool_retention_test>)
    set(filter *PowerCut*EveryStep*/1)
  elseif(source MATCHES "sqlite/database")
    add_executable(spool_mutant_${name} $<TARGET_OBJECTS:spool_small_disk_test>)
    set(filter *PowerCut*)
  else()
    add_executable(spool_mutant_${name} ${suites})
  endif()
  target_link_libraries(spool_mutant_${name} PRIVATE holdfast_test_support mutant_${name} GTest::gtest_main)
  add_test(NAME spool_mutant_${name} COMMAND spool_mutant_${name} --gtest_fail_fast --gtest_filter=${filter})
  set_tests_properties(spool_mutant_${name} PROPERTIES LABELS "mutants;repeat" WILL_FAIL TRUE TIMEOUT 900)
endforeach()
