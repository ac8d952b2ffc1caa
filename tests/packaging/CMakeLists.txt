# What is installed on a box: the unit and the Debian package. Shell, because what is under test is what the system's own tools say.
# Exit status 77 is a skip, and its reason is printed.
add_test(NAME packaging_unit COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check_unit.sh $<TARGET_FILE:holdfast>)
# The package of a sanitized build would be no package.
if(NOT HOLDFAST_SANITIZE)
  add_test(NAME packaging_deb COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check_deb.sh ${CMAKE_BINARY_DIR})
  # Beside the kernel of the power cuts. An emulated machine takes both processors.
  add_test(NAME packaging_boot
           COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check_boot.sh $<TARGET_FILE:holdfast> ${CMAKE_BINARY_DIR}/powercut)
  set_tests_properties(packaging_deb packaging_boot PROPERTIES RUN_SERIAL ON)
endif()
get_directory_property(tests TESTS)
set_tests_properties(${tests} PROPERTIES LABELS packaging SKIP_RETURN_CODE 77 TIMEOUT 600)
if(TEST packaging_boot)
  set_property(TEST packaging_boot APPEND PROPERTY LABELS vm)
  set_property(TEST packaging_deb APPEND PROPERTY LABELS repeat)
endif()
